# /// script
# dependencies = ["channels-redis==4.3.0"]
# ///
"""channels-redis, core layer: channels and groups that keep messages"""

import asyncio

from channels_redis.core import RedisChannelLayer

from races import SITES, URLS, race_messages, wait

layers = [RedisChannelLayer(hosts=[url]) for url in URLS]
received: list[list[str]] = [[], []]


async def join(site: int) -> asyncio.Task[None]:
    """Adds a channel to the group, and collects its messages."""
    channel = await layers[site].new_channel()
    await layers[site].group_add("room", channel)

    async def collect() -> None:
        while True:
            received[site].append((await layers[site].receive(channel))["text"])

    return asyncio.create_task(collect())


collectors = [wait(join(site)) for site in SITES]
race_messages(lambda site, text: wait(layers[site].group_send("room", {"type": "chat", "text": text})), received)
