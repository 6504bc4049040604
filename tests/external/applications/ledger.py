"""The settings, the load and the counts of each Python application. tests/support/applications.rs describes them."""

import itertools
import json
import logging
import os
import signal
import socket
import sys
import threading
import time
import uuid
import weakref
from dataclasses import dataclass
from datetime import datetime, timezone
from typing import Callable

HOST = os.environ.get("HOST", "127.0.0.1")
PASSWORD = os.environ.get("PASSWORD") or None
SENTINELS = [
    (host, int(port)) for host, port in (one.split(":") for one in os.environ.get("SENTINELS", "").split(",") if one)
]
PORT = None if SENTINELS else int(os.environ["PORT"])
GROUP = os.environ["GROUP"] if SENTINELS else None
PATIENCE = float(os.environ.get("PATIENCE", "10"))
# Part of each key and task, so that a run finds nothing of an earlier one. Child processes inherit it.
RUN_ID = os.environ.setdefault("RUN_ID", str(uuid.uuid4()))


@dataclass
class Item:
    # How often each part has arrived.
    parts: dict[str, int]
    # Whether the sender got an error.
    has_failed: bool = False

    def is_done(self) -> bool:
        return all(self.parts.values())

    def is_missing(self) -> bool:
        return not self.has_failed and not self.is_done()


counts = {"done": 0, "errors": 0, "warnings": 0, "disconnects": 0}
items: list[Item] = []
# Reentrant, because the garbage collector can close a connection at any time.
lock = threading.RLock()


def log(text: str) -> None:
    os.write(2, f"{datetime.now(timezone.utc).isoformat(timespec='milliseconds')} {text}\n".encode())


def note(kind: str, what: str) -> None:
    with lock:
        counts[kind] += 1
    log(f"{kind}: {what.strip().splitlines()[0]}")


def arrived(number: int, part: str) -> None:
    """Records that one part of a numbered item has arrived."""
    with lock:
        item = items[number]
        was_done = item.is_done()
        item.parts[part] += 1
        if item.parts[part] > 1:
            log(f"twice: '{part}' of {number}")
        if item.is_done() and not was_done:
            counts["done"] += 1
            if counts["done"] == 1 or counts["done"] % 10 == 0:
                os.write(2, f"done {counts['done']}\n".encode())


class LogCounter(logging.Handler):
    def __init__(self, report: Callable[[str, str], None]) -> None:
        super().__init__(logging.WARNING)
        self.report = report

    def emit(self, record: logging.LogRecord) -> None:
        kind = "errors" if record.levelno >= logging.ERROR else "warnings"
        self.report(kind, f"{record.name}: {record.getMessage()}")


def watch_sockets(report: Callable[[str, str], None]) -> None:
    """redis-py replaces a connection without any message. It calls shutdown on the old socket."""
    connect, shutdown = socket.socket.connect, socket.socket.shutdown
    ports = weakref.WeakKeyDictionary()

    def watched_connect(self, address):
        connect(self, address)
        if all(port != address[1] for _, port in SENTINELS):
            ports[self] = address[1]

    def watched_shutdown(self, how):
        if port := ports.pop(self, None):
            report("disconnects", f"port {port}")
        shutdown(self, how)

    socket.socket.connect, socket.socket.shutdown = watched_connect, watched_shutdown


def produce(parts: list[str], period: float, start: Callable, stopped: threading.Event, ended: threading.Event) -> None:
    send = start()
    for number in itertools.takewhile(lambda _: not stopped.is_set(), itertools.count()):
        items.append(Item(dict.fromkeys(parts, 0)))
        try:
            send(number)
        except Exception as error:
            items[number].has_failed = True
            note("errors", repr(error))
        time.sleep(period)
    ended.set()
    # A return would free the clients, and their connections would count as closed.
    threading.Event().wait()


def run(parts: list[str], period: float, start: Callable[[], Callable[[int], None]]) -> None:
    """`start` connects, and returns the function that sends one item. `period` is the pause between items, in seconds."""
    logging.getLogger().addHandler(LogCounter(note))
    logging.captureWarnings(True)
    threading.excepthook = sys.unraisablehook = lambda failure: note("errors", repr(failure.exc_value))
    watch_sockets(note)
    stopped, ended = threading.Event(), threading.Event()
    for number in (signal.SIGTERM, signal.SIGINT):
        signal.signal(number, lambda *_: stopped.set())
    threading.Thread(target=produce, args=(parts, period, start, stopped, ended), daemon=True).start()
    while not stopped.is_set():
        time.sleep(0.1)
    deadline = time.monotonic() + PATIENCE
    while (not ended.is_set() or any(item.is_missing() for item in items)) and time.monotonic() < deadline:
        time.sleep(0.05)
    # A second copy of the last items can still be on its way.
    time.sleep(0.5)
    if not ended.is_set():
        note("errors", "the sender still waits for a reply")
    with lock:
        lost = [number for number, item in enumerate(items) if item.is_missing()]
        for number in lost:
            log(f"lost: {number}, without {[part for part in parts if not items[number].parts[part]]}")
        twice = sum(max(item.parts.values()) > 1 for item in items)
        print(json.dumps({"lost": len(lost), "twice": twice, **counts}), flush=True)
        # The libraries' own clean-up can wait for a server.
        os._exit(0)
