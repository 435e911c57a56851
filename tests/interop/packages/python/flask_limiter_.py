# /// script
# dependencies = ["Flask-Limiter[redis]==4.1.1"]
# ///
"""Flask-Limiter: limits for routes"""
# Needs: the home

from flask import Flask
from flask_limiter import Limiter
from flask_limiter.util import get_remote_address

from races import LIMIT, race_limit
from sites import OTHER, URL


def limited(url: str) -> Flask:
    """Returns an application with a limit."""
    app = Flask(__name__)
    Limiter(get_remote_address, app=app, default_limits=[f"{LIMIT} per day"], storage_uri=url)
    app.add_url_rule("/", view_func=lambda: "hello")
    return app


clients = [limited(url).test_client() for url in (URL, OTHER)]
race_limit(lambda site: clients[site].get("/").status_code == 200)
