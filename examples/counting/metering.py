import json
import sqlite3
from decimal import Decimal

from sites import Site, count_once, server_of

SCHEMA = """
CREATE TABLE IF NOT EXISTS batches (number INTEGER PRIMARY KEY);
CREATE TABLE IF NOT EXISTS usage (customer TEXT PRIMARY KEY, amount TEXT NOT NULL);
"""

NEXT_BATCH = """
local batch, stored = redis.call('GET', KEYS[2]), tonumber(ARGV[1])
local last = batch and cjson.decode(batch) or {number = 0}
if last.number < stored then
  return redis.error_reply('ERR the database has later batches than the server: was the cluster restored?')
elseif last.number == stored then
  local from, rows, bytes = last.cursor or '0', {}, 0
  local cursor, found = unpack(redis.call('HSCAN', KEYS[1], from, 'COUNT', 1000))
  for at = 1, #found, 2 do
    if bytes > 250000 then cursor = from break end
    if redis.call('HDEL', KEYS[1], found[at]) == 1 then
      table.insert(rows, found[at])
      table.insert(rows, found[at + 1])
      bytes = bytes + #found[at]
    end
  end
  batch = cjson.encode({number = stored + 1, rows = rows, cursor = cursor, more = cursor ~= '0' or bytes > 250000})
end
redis.call('SET', KEYS[2], batch)  -- WAITAOF covers only what its own connection has written.
return batch
"""


def record(site: Site, event_id: str, customer: str, amount: Decimal) -> None:
    count_once(site, "usage:{api}:ids", event_id, ["HINCRBYFLOAT", "usage:{api}:open", customer, str(amount)])


def flush(site: Site, sql: sqlite3.Connection, other_sites: int) -> bool:
    """Moves one batch into the database. Call it periodically in every region, and again while it returns True."""
    [(stored,)] = sql.execute("SELECT coalesce(max(number), 0) FROM batches")
    requests = server_of(site, "usage:{api}:batch").pipeline(transaction=False)
    requests.eval(NEXT_BATCH, 2, "usage:{api}:open", "usage:{api}:batch", stored)
    requests.waitaof(1, other_sites, 2000)
    text, (here, elsewhere) = requests.execute()
    if not here or elsewhere < other_sites:
        return False  # The batch is not on all disks yet.

    batch = json.loads(text)
    rows = list(batch["rows"])

    with sql:
        if not sql.execute("INSERT OR IGNORE INTO batches VALUES (?)", [batch["number"]]).rowcount:
            return False  # Another flusher has stored this batch.
        for customer, amount in zip(rows[::2], rows[1::2]):
            old = sql.execute("SELECT amount FROM usage WHERE customer = ?", [customer]).fetchone()
            total = Decimal(amount) + Decimal(old[0] if old else 0)
            sql.execute("REPLACE INTO usage VALUES (?, ?)", [customer, str(total)])
    return bool(batch.get("more"))
