# /// script
# dependencies = ["Flask-Session[redis]==0.8.0"]
# ///
"""Flask-Session: sessions"""

import redis
from flask import Flask, session
from flask_session import Session

from races import race_cache
from sites import OTHER, URL, until


def application(url: str) -> Flask:
    """Returns an application that keeps a value in the session."""
    app = Flask(__name__)
    app.config.update(SESSION_TYPE="redis", SESSION_REDIS=redis.Redis.from_url(url))
    Session(app)

    def put(value: str) -> str:
        session["key"] = value
        return "ok"

    app.add_url_rule("/set/<value>", view_func=put)
    app.add_url_rule("/get/", view_func=lambda: session.get("key", "not set"))
    return app


one, other = (application(url).test_client() for url in (URL, OTHER))
one.get("/set/hello")
cookie = one.get_cookie("session")
assert cookie is not None
other.set_cookie("session", cookie.value)
until(lambda: other.get("/get/").text == "hello")

clients = (one, other)
race_cache(lambda site, value: clients[site].get(f"/set/{value}"), lambda site: clients[site].get("/get/").text)
