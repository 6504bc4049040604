"""redis-py against a Redis Cluster: tests/support/kube/shards.rs describes what it does."""

import itertools
import os
import sys
import time

from redis.cluster import RedisCluster
from redis.exceptions import RedisClusterException, RedisError


def connect() -> RedisCluster:
    authority = os.environ.get("AUTHORITY")
    tls = {"ssl": True, "ssl_ca_certs": authority} if authority else {}
    return RedisCluster(
        host=os.environ["SERVICE"],
        port=int(os.environ["PORT"]),
        password=os.environ["PASSWORD"],
        socket_timeout=2,
        socket_connect_timeout=1,
        **tls,
    )


def main() -> None:
    client = None
    with open(os.environ["ACKNOWLEDGED"], "a", buffering=1, encoding="utf-8") as acknowledged:
        for number in itertools.count():
            key = f"{os.environ['PREFIX']}:{number}"
            try:
                client = client or connect()
                client.set(key, number)
                print(key, file=acknowledged)
            except (RedisError, RedisClusterException, OSError) as error:
                print(repr(error), file=sys.stderr)
                client = None
                time.sleep(0.2)
            time.sleep(0.02)


main()
