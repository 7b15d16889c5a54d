"""Celery with Quorate as its broker and result backend: `celery_tasks.py PART WORKER_PORT CLIENT_PORT`.

Ends with 3 if Celery is not installed. It runs itself as the worker.
"""
import contextlib
import os
import signal
import subprocess
import sys

try:
    from celery import Celery, chain, chord, group
    from redis import Redis
except ModuleNotFoundError:
    sys.exit(3)

part, worker_port, client_port = sys.argv[1:]
is_worker = "BUCKET" in os.environ
# A bucket of its own, also when a test is tried again.
bucket = os.environ.get("BUCKET", "celery-%d" % os.getpid())
url = "redis://%s:any@127.0.0.1:%s" % (bucket, worker_port if is_worker else client_port)
app = Celery("tasks", broker=url, backend=url)
if part != "defaults":
    app.conf.broker_transport_options = {"ack_emulation": False}


@app.task(name="add")
def add(a, b):
    return a + b


@app.task(name="total")
def total(numbers):
    return sum(numbers)


@contextlib.contextmanager
def worker():
    process = subprocess.Popen([sys.executable, *sys.argv], env={**os.environ, "BUCKET": bucket})
    try:
        yield
    finally:
        process.terminate()
        process.wait()


def defaults():
    with worker():
        assert add.delay(2, 3).get(timeout=60) == 5
        assert isinstance(add.delay(2, "x").get(timeout=30, propagate=False), TypeError)
        assert chain(add.s(1, 2), add.s(4))().get(timeout=30) == 7
        assert group(add.s(n, n) for n in range(10))().get(timeout=30) == list(range(0, 20, 2))
        assert chord(add.s(n, n) for n in range(4))(total.s()).get(timeout=30) == 12
        assert len(app.control.ping(timeout=30, limit=1)) == 1


def without_ack_emulation():
    """A worker that stops returns the tasks that it has not begun."""
    add.apply_async((1, 1), countdown=3600)
    with worker():
        assert add.delay(2, 3).get(timeout=60) == 5
        assert Redis.from_url(url).llen("celery") == 0
    assert Redis.from_url(url).llen("celery") == 1


if is_worker:
    app.worker_main(["--quiet", "worker", "--concurrency", "2"])
else:
    # Stops the worker too.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    {"defaults": defaults, "without-ack-emulation": without_ack_emulation}[part]()
