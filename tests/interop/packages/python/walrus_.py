# /// script
# dependencies = ["walrus==0.9.8"]
# ///
"""walrus: hashes, caches"""

from walrus import Database

from races import race_cache
from sites import OTHER_PORT, PORT, until

one, other = (Database(port=port) for port in (PORT, OTHER_PORT))
one.Hash("charlie").update(name="Charlie", favorite="cats")
until(lambda: other.Hash("charlie").as_dict(decode=True) == {"name": "Charlie", "favorite": "cats"})
cache = one.cache()
cache.set("foo", "bar", 10)
assert cache.get("foo") == "bar"

caches = (cache, other.cache())
race_cache(lambda site, value: caches[site].set("raced", value), lambda site: caches[site].get("raced"))
