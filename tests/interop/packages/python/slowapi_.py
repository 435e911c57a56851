# /// script
# dependencies = ["slowapi[redis]==0.1.10", "fastapi==0.168.4", "httpx==0.29.0", "jinja2==3.1.6"]
# ///
"""slowapi: limits for routes of FastAPI"""
# Needs: the home

from fastapi import FastAPI, Request
from fastapi.testclient import TestClient
from slowapi import Limiter, _rate_limit_exceeded_handler
from slowapi.errors import RateLimitExceeded
from slowapi.util import get_remote_address

from races import LIMIT, race_limit
from sites import OTHER, URL


def limited(url: str) -> FastAPI:
    """Returns an application with a limit."""
    limiter = Limiter(key_func=get_remote_address, storage_uri=url)
    app = FastAPI()
    app.state.limiter = limiter
    app.add_exception_handler(RateLimitExceeded, _rate_limit_exceeded_handler)

    @app.get("/home")
    @limiter.limit(f"{LIMIT}/day")
    async def home(request: Request) -> str:
        return request.url.path

    return app


clients = [TestClient(limited(url)) for url in (URL, OTHER)]
race_limit(lambda site: clients[site].get("/home").status_code == 200)
