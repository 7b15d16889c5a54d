"""Increments a counter for each line of its input, through Sentinel, retrying until that succeeds, and prints the
value: `python3 redis_failover.py sentinel PORT...`. Ends with 3 if the package is not installed."""
import sys
import time

try:
    import redis
except ImportError:
    sys.exit(3)

master = redis.Sentinel([("127.0.0.1", int(port)) for port in sys.argv[2:]]).master_for("mymaster")
for key in sys.stdin:
    while True:
        try:
            print(master.incr(key.strip()), flush=True)
            break
        except redis.RedisError:
            time.sleep(0.05)
