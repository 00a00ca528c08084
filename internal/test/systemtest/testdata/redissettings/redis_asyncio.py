import asyncio

import redis.asyncio
from redis.asyncio.retry import Retry
from redis.backoff import NoBackoff


async def main():
    r = redis.asyncio.Redis(host="127.0.0.1", port=PORT, retry_on_timeout=True, SETTINGS)
    try:
        await r.pipeline(transaction=False).incrby("KEY", 7001).get("KEY").execute()
    except (redis.TimeoutError, redis.ConnectionError):
        print("failed")
    print(int(await r.get("KEY")))


asyncio.run(main())
