# /// script
# dependencies = ["django-ratelimit==4.1.0", "Django==5.2.20", "redis==8.2.1"]
# ///
"""django-ratelimit: limits for views"""
# Needs: the default entry :1:rl:

import threading
import time

from django.conf import settings
from django.core.cache.backends.redis import RedisCache
from django.test import RequestFactory
from django_ratelimit import core

from races import LIMIT, URLS, race_limit


class Caches(threading.local):
    """Replaces Django's caches, so that each thread can play the process of a site."""

    site = 0

    def __getitem__(self, _: str) -> RedisCache:
        return backends[self.site]


def request(site: int) -> bool:
    """Returns whether a request is admitted."""
    core.caches.site = site
    # Each request begins with a round trip for `cache.add`. The home must still be counting after that.
    time.sleep(0.03)
    return not core.is_ratelimited(RequestFactory().get("/"), "view", key="ip", rate=f"{LIMIT}/d", increment=True)


settings.configure()
backends = [RedisCache(url, {}) for url in URLS]
core.caches = Caches()
race_limit(request)
