# /// script
# dependencies = ["fastapi-cache2[redis]==0.2.2", "fastapi==0.168.4", "httpx==0.29.0", "jinja2==3.1.6"]
# ///
"""fastapi-cache2: cached routes"""

from fastapi import FastAPI
from fastapi.testclient import TestClient
from fastapi_cache import FastAPICache
from fastapi_cache.backends.redis import RedisBackend
from fastapi_cache.decorator import cache
from redis import Redis
from redis import asyncio as aioredis

from races import URLS, race_cache, wait
from sites import OTHER, URL, until

app = FastAPI()
calls: list[int] = []


@app.get("/")
@cache(expire=60)
async def index() -> dict[str, str]:
    """Is called once."""
    calls.append(1)
    return {"hello": "world"}


FastAPICache.init(RedisBackend(aioredis.from_url(URL)), prefix="fastapi-cache")
with TestClient(app) as client:
    assert client.get("/").json() == client.get("/").json() == {"hello": "world"}
assert len(calls) == 1
until(lambda: Redis.from_url(OTHER).keys("fastapi-cache*"))

backends = [RedisBackend(aioredis.from_url(url, decode_responses=True)) for url in URLS]
race_cache(lambda site, value: wait(backends[site].set("key", value, 60)), lambda site: wait(backends[site].get("key")))
