import json

from sites import Site

PLACE = """
local state = redis.call('HGET', KEYS[1], 'state')
if state then return state end
local units = cjson.decode(ARGV[1])
state = 'placed'
for item, count in pairs(units) do
  if tonumber(redis.call('HGET', KEYS[2], item) or 0) < count then state = 'soldout' end
end
redis.call('HSET', KEYS[1], 'state', state, 'units', ARGV[1])
if state == 'placed' then
  for item, count in pairs(units) do redis.call('HINCRBY', KEYS[2], item, -count) end
end
return state
"""

CANCEL = """
local state, units = unpack(redis.call('HMGET', KEYS[1], 'state', 'units'))
if state ~= 'soldout' then redis.call('HSET', KEYS[1], 'state', 'cancelled') end
if state == 'placed' then
  for item, count in pairs(cjson.decode(units)) do redis.call('HINCRBY', KEYS[2], item, count) end
end
"""


def deliver(site: Site, delivery_id: str, item: str, count: int) -> None:
    batch = site.pipeline(transaction=True)
    batch.execute_command("QUIPU.ONCE", "{shop}:deliveries", delivery_id, "DECIDE")
    batch.hincrby("{shop}:stock", item, count)
    batch.execute()


def place(site: Site, order_id: str, units: dict[str, int]) -> str:
    """Takes all units of an order, or none. Returns "placed", "soldout" or "cancelled"."""
    if not all(type(count) is int and count > 0 for count in units.values()):
        raise ValueError("each count must be a positive integer")
    return str(site.eval(PLACE, 2, f"{{shop}}:order:{order_id}", "{shop}:stock", json.dumps(units)))


def cancel(site: Site, order_id: str) -> None:
    site.eval(CANCEL, 2, f"{{shop}}:order:{order_id}", "{shop}:stock")
