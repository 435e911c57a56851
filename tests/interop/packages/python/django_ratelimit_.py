# /// script
# dependencies = ["django-ratelimit==4.1.0", "Django==5.2.20", "redis==8.2.1"]
# ///
"""django-ratelimit: limits for views"""
# Needs: the default entry :1:rl:

import threading

from django.conf import settings
from django.core.cache.backends.redis import RedisCache
from django.test import RequestFactory
from django_ratelimit import core

from races import LIMIT, URLS, race_limit


class LockstepCache(RedisCache):
    """Lets racing threads increment at the same moment, however long their `cache.add` has taken."""

    barrier = threading.Barrier(len(URLS), timeout=30)

    def incr(self, key: str, delta: int = 1, version: int | None = None) -> int:
        if threading.current_thread() is not threading.main_thread():
            self.barrier.wait()
        return super().incr(key, delta, version)


class Caches(threading.local):
    """Replaces Django's caches, so that each thread can play the process of a site."""

    site = 0

    def __getitem__(self, _: str) -> RedisCache:
        return backends[self.site]


def request(site: int) -> bool:
    """Returns whether a request is admitted."""
    core.caches.site = site
    return not core.is_ratelimited(RequestFactory().get("/"), "view", key="ip", rate=f"{LIMIT}/d", increment=True)


settings.configure()
backends = [LockstepCache(url, {}) for url in URLS]
core.caches = Caches()
race_limit(request)
