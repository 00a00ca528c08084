import redis
from redis.backoff import NoBackoff
from redis.retry import Retry

pool = redis.ConnectionPool(host="127.0.0.1", port=PORT, retry_on_timeout=True, SETTINGS)
r = redis.Redis(connection_pool=pool)
try:
    r.pipeline(transaction=False).incrby("KEY", 7001).get("KEY").execute()
except (redis.TimeoutError, redis.ConnectionError):
    print("failed")
print(int(r.get("KEY")))
