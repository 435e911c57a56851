# /// script
# dependencies = ["python-socketio==5.20.0", "redis==8.2.1"]
# ///
"""python-socketio: events of several servers"""

import socketio
from socketio.redis_manager import RedisManager

from races import URLS, race_messages
from sites import until


class Manager(RedisManager):
    """Collects the events for its clients."""

    def __init__(self, url: str) -> None:
        super().__init__(url)
        self.events: list[str] = []

    def _handle_emit(self, message: dict[str, str]) -> None:
        self.events.append(message["event"])


managers = [Manager(url) for url in URLS]
for manager in managers:
    socketio.Server(client_manager=manager, async_mode="threading").manager.initialize()
until(lambda: all(manager.pubsub and manager.pubsub.subscribed for manager in managers))
emitters = [RedisManager(url, write_only=True) for url in URLS]
race_messages(lambda site, event: emitters[site].emit(event, {}, room="room"), [it.events for it in managers])
