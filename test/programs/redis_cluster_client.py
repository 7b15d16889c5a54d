"""Does with redis-py what redis-cluster-clients.mjs does: `redis_cluster_client.py redis-py PORT...`."""
import json
import logging
import os
import sys
import threading
import time

sys.path.insert(0, os.path.join(os.path.dirname(__file__), "python"))
try:
    import redis
    from redis.backoff import NoBackoff
    from redis.cluster import ClusterNode, RedisCluster
    from redis.retry import Retry
except ImportError:
    sys.exit(3)
# The release of Debian 12 uses no cluster whose INFO does not say that it is one, and cannot look for its nodes a second time.
if redis.VERSION < (5,):
    sys.exit(3)

WARM_UP_SETS = 20
LAST_ROUNDS = 20

logging.disable()
nodes = [ClusterNode("127.0.0.1", int(port)) for port in sys.argv[2:]]
client = RedisCluster(startup_nodes=nodes, username="cluster-py-%d" % os.getpid(), password="any", retry=Retry(NoBackoff(), 0))
workers = [{"id": id, "sets": 0, "counted": 0, "unknown": 0, "gapMs": 0} for id in range(8)]
served = threading.Barrier(9)
over = threading.Event()


def outcome(command, *args):
    """Whether the command was carried out. None if nobody knows."""
    try:
        command(*args)
        return True
    except Exception as error:
        return False if any(word in repr(error) for word in ("TRYAGAIN", "LOADING", "TryAgain", "BusyLoading")) else None


def work(worker):
    last = None
    left = LAST_ROUNDS
    while left > 0:
        is_set = outcome(client.set, "s:%d:%d" % (worker["id"], worker["sets"]), worker["sets"])
        worker["sets"] += 1 if is_set else 0
        is_counted = outcome(client.incr, "c:%d" % worker["id"])
        worker["counted"] += 1 if is_counted else 0
        worker["unknown"] += 1 if is_counted is None else 0
        if not is_set or not is_counted:
            time.sleep(0.01)
            continue
        now = time.monotonic()
        if last is not None:
            worker["gapMs"] = max(worker["gapMs"], (now - last) * 1000)
        elif worker["sets"] < WARM_UP_SETS:
            continue
        else:
            served.wait()
            now = time.monotonic()
        last = now
        left -= 1 if over.is_set() else 0


threads = [threading.Thread(target=work, args=(worker,)) for worker in workers]
for thread in threads:
    thread.start()
served.wait()
print("going", flush=True)
while sys.stdin.readline().strip() != "stop":
    pass
over.set()
for thread in threads:
    thread.join()
lost = 0
for worker in workers:
    worker["value"] = int(client.get("c:%d" % worker["id"]))
    lost += sum(client.get("s:%d:%d" % (worker["id"], at)) != b"%d" % at for at in range(worker["sets"]))
print(json.dumps({"lost": lost, "workers": workers}))
