"""Celery, with Redis as broker and result backend. An item is a task, and its result at the caller.

The worker is a child process. It reports each task, log record and closed connection through a pipe.
"""

import json
import os
import subprocess
import sys
import threading
import time
from urllib.parse import quote

from celery import Celery, exceptions, platforms, signals

import ledger
from ledger import GROUP, HOST, PASSWORD, PATIENCE, PORT, RUN_ID, SENTINELS

login = f":{quote(PASSWORD, safe='')}@" if PASSWORD else ""
url = ";".join(f"sentinel://{login}{host}:{port}" for host, port in SENTINELS) or f"redis://{login}{HOST}:{PORT}"
app = Celery("tasks", broker=url, backend=url)
if SENTINELS:
    app.conf.broker_transport_options = {"master_name": GROUP}
    app.conf.result_backend_transport_options = {"master_name": GROUP}


def report(kind: str, what) -> None:
    # One short write, so that the lines of the worker's processes don't mix.
    what = what[:300] if isinstance(what, str) else what
    os.write(int(os.environ["REPORTS"]), f"{json.dumps([kind, what])}\n".encode())


@app.task(name="work")
def work(run_id: str, number: int) -> int:
    if run_id == RUN_ID:
        report("task", number)
    time.sleep(0.05)
    return number


def run_worker() -> None:
    platforms.set_pdeathsig("SIGKILL")
    ledger.watch_sockets(report)
    signals.after_setup_logger.connect(lambda logger, **_: logger.addHandler(ledger.LogCounter(report)), weak=False)
    signals.worker_ready.connect(lambda **_: report("ready", None), weak=False)
    # The default is one process for each core.
    app.worker_main(["--quiet", "worker", "--concurrency=2"])


def supervise(is_ready: threading.Event) -> None:
    """Restarts a worker that has ended, as systemd or Kubernetes would."""
    while True:
        reports, writer = os.pipe()
        worker = subprocess.Popen(
            [sys.executable, __file__, "worker"],
            env={**os.environ, "REPORTS": str(writer)},
            pass_fds=[writer],
            stdout=sys.stderr,
            # Ctrl-C must not stop the worker before the last task.
            start_new_session=True,
        )
        os.close(writer)
        with open(reports) as lines:
            for kind, what in map(json.loads, lines):
                if kind == "ready":
                    is_ready.set()
                elif kind == "task":
                    ledger.arrived(what, "task")
                # The first start warns of the user root, and closes connections that it needs only once.
                elif is_ready.is_set():
                    ledger.note(kind, f"worker: {what}")
        ledger.note("errors", f"the worker has ended with status {worker.wait()}")
        time.sleep(1)


def send(number: int) -> None:
    try:
        ledger.arrived(work.delay(RUN_ID, number).get(timeout=PATIENCE), "result")
    except exceptions.TimeoutError:
        # Celery has accepted the task, so the item counts as lost.
        ledger.log(f"no result of {number} within {PATIENCE} s")


def start():
    is_ready = threading.Event()
    threading.Thread(target=supervise, args=(is_ready,), daemon=True).start()
    is_ready.wait()
    return send


if sys.argv[1:] == ["worker"]:
    run_worker()
else:
    ledger.run(["task", "result"], 0.05, start)
