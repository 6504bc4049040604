"""Client-side caching of redis-py. An item is a write by another connection, which the reader must then see."""

import time

from redis import Redis, Sentinel
from redis.cache import CacheConfig
from redis.connection import CacheProxyConnection

from ledger import GROUP, HOST, PASSWORD, PORT, RUN_ID, SENTINELS, arrived, run

KEYS = [f"{RUN_ID}:{index}" for index in range(8)]

if SENTINELS:
    # redis-py 8.2.1 takes the port of a caching connection for 6379. With a primary on another port, its Sentinel pool
    # closes the connection after each command, and nothing is cached. That would make the comparison unfair.
    CacheProxyConnection.port = property(lambda self: self._conn.port, lambda self, port: None)


def connect(**options) -> Redis:
    if SENTINELS:
        return Sentinel(SENTINELS).master_for(GROUP, password=PASSWORD, **options)
    return Redis(host=HOST, port=PORT, password=PASSWORD, **options)


def start():
    writer, reader = connect(), connect(protocol=3, cache_config=CacheConfig())
    for key in KEYS:
        writer.set(key, "none")
        reader.get(key)
    assert reader.get_cache().size == len(KEYS), "the reader doesn't use its cache"

    def send(number: int) -> None:
        key, value = KEYS[number % len(KEYS)], str(number).encode()
        writer.set(key, value)
        time.sleep(0.01)
        if reader.get(key) != value:
            # The server sends the invalidation before this reply. So no time limit decides what is stale.
            reader.ping()
            found = reader.get(key)
            assert found == value, f"the reader has the stale value {found} instead of {value}"
        arrived(number, "value")
        # All keys are in the cache when a switchover begins.
        for other in KEYS:
            reader.get(other)

    return send


run(["value"], 0.04, start)
