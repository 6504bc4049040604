"""redis-py with one address: tests/system/forward/libraries.rs describes what it does."""

import itertools
import os
import time

from redis import Redis
from redis.backoff import NoBackoff
from redis.retry import Retry

connections = itertools.count(1)


def log_in_once(connection) -> None:
    """The pool would replace a closed connection without an error."""
    assert next(connections) == 1, "the connection was closed"
    connection.on_connect()


client = Redis(
    host="127.0.0.1",
    port=int(os.environ["PORT"]),
    password=os.environ["PASSWORD"],
    protocol=int(os.environ["PROTOCOL"]),
    db=3,
    socket_timeout=60,
    retry=Retry(NoBackoff(), 0),
    redis_connect_func=log_in_once,
)
key = os.environ["KEY"]
for count in itertools.count(1, 2):
    replies = [client.incr(key), *client.pipeline().incr(key).execute()]
    assert replies == [count, count + 1], (count, replies)
    time.sleep(0.02)
