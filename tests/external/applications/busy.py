"""redis-py with its default settings, in requests that take long. The argument names the workload."""

import sys
import time

from redis import Redis, WatchError

from ledger import HOST, PASSWORD, PORT, RUN_ID, arrived, run

ENTRIES = 200_000
WRITES = 20_000
SOURCE = f"{RUN_ID}:source"

client = Redis(host=HOST, port=PORT, password=PASSWORD)


def record(number: int, found: int, expected: int) -> None:
    """Less than expected means that the request was lost, and more means that some of it ran twice."""
    if found >= expected:
        arrived(number, "result")
    if found > expected:
        arrived(number, "result")


def large_reply():
    for _ in range(ENTRIES // 1000):
        client.rpush(SOURCE, *["x" * 100] * 1000)

    def send(number: int) -> None:
        key = f"{RUN_ID}:{number}"
        # COPY is quick, so the client spends most of its time on the reply.
        client.copy(SOURCE, key)
        entries, _ = client.pipeline().lrange(key, 0, -1).delete(key).execute()
        record(number, len(entries), ENTRIES)

    return send


def long_pipeline():
    client.set(SOURCE, "x" * 1000)

    def send(number: int) -> None:
        pipeline = client.pipeline(transaction=False)
        for _ in range(WRITES):
            pipeline.get(SOURCE).incr(f"{RUN_ID}:{number}")
        record(number, pipeline.execute()[-1], WRITES)

    return send


def slow_transaction():
    def send(number: int) -> None:
        key = f"{RUN_ID}:{number}"
        with client.pipeline() as transaction:
            transaction.watch(key)
            time.sleep(0.15)
            transaction.multi()
            try:
                transaction.incr(key).execute()
            except WatchError:
                # Like arq, assume that another client has done the work.
                pass
        record(number, int(client.get(key) or 0), 1)

    return send


WORKLOADS = {"large-reply": large_reply, "long-pipeline": long_pipeline, "slow-transaction": slow_transaction}
run(["result"], 0.05, WORKLOADS[sys.argv[1]])
