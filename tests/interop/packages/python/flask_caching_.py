# /// script
# dependencies = ["Flask-Caching==2.5.1", "redis==8.2.1"]
# ///
"""Flask-Caching: cached views and functions"""

from flask import Flask
from flask_caching import Cache

from races import race_cache
from sites import OTHER, URL, until

calls: list[int] = []


def cached(url: str) -> tuple[Flask, Cache]:
    """Returns an application with a cached view."""
    app = Flask(__name__)
    cache = Cache(app, config={"CACHE_TYPE": "RedisCache", "CACHE_REDIS_URL": url})

    @app.route("/")
    @cache.cached(timeout=50)
    def index() -> str:
        calls.append(1)
        return "hello"

    return app, cache


(one, cache), (other, other_cache) = (cached(url) for url in (URL, OTHER))
assert one.test_client().get("/").text == "hello"
until(lambda: other_cache.get("view//"))
assert other.test_client().get("/").text == "hello" and len(calls) == 1
assert cache.set_many({"a": 1, "b": 2}) and cache.get_many("a", "b") == [1, 2]
assert cache.clear()
until(lambda: other_cache.get("a") is None)

caches = (cache, other_cache)
race_cache(lambda site, value: caches[site].set("raced", value), lambda site: caches[site].get("raced"))
