from sites import Site

TTL = 3600  # In seconds. It must outlast a period and its retries.

ADMIT = """
if redis.call('SCARD', KEYS[1]) < tonumber(ARGV[2]) then
  redis.call('SADD', KEYS[1], ARGV[1])
  redis.call('EXPIRE', KEYS[1], ARGV[3])
end
return redis.call('SISMEMBER', KEYS[1], ARGV[1])
"""


def admit_exact(site: Site, request_id: str, user: str, period: int, limit: int) -> bool:
    return bool(site.eval(ADMIT, 1, f"limit:{user}:{period}", request_id, limit, TTL))


def admit_available(site: Site, request_id: str, user: str, period: int, limit: int) -> bool:
    key = f"soft-limit:{user}:{period}"
    batch = site.pipeline(transaction=True)
    batch.sadd(key, request_id)
    batch.expire(key, TTL)
    batch.scard(key)
    return bool(batch.execute()[-1] <= limit)
