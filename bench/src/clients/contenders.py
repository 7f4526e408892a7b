"""The Python contenders. benchmark.ts describes the input and the output."""

import asyncio
import itertools
import json
import sys
import time

import limits
import limits.aio.storage
import limits.aio.strategies
from tidegate_client import AsyncClient, Client

url, redis = sys.argv[1:]
limit = limits.parse("100000/hour")
peer = limits.strategies.FixedWindowRateLimiter(limits.storage.RedisStorage(redis))
storage = limits.aio.storage.RedisStorage(f"async+{redis}", implementation="redispy")
async_peer = limits.aio.strategies.FixedWindowRateLimiter(storage)
client, async_client = Client(url, timeout=30), AsyncClient(url, timeout=30)
keys = itertools.cycle(f"user:{number}" for number in range(1000))
CONTENDERS = {
    "peer": lambda key: peer.hit(limit, key),
    "tidegate": lambda key: client.check("api", key),
    "async-peer": lambda key: async_peer.hit(limit, key),
    "async-tidegate": lambda key: async_client.check("api", key),
}


async def measure(name, in_flight, seconds):
    check, is_async, latencies = CONTENDERS[name], name.startswith("async"), []
    before, end = time.process_time(), time.monotonic() + seconds

    async def work():
        while (started := time.monotonic()) < end:
            answer = await check(next(keys)) if is_async else check(next(keys))
            latencies.append(time.monotonic() - started)
            assert answer is True or (answer and answer.source == "store"), f"Redis has not allowed a check of {name}"

    await asyncio.gather(*(work() for _ in range(in_flight)))
    return {"cpuUs": (time.process_time() - before) * 1e6, "latenciesUs": [latency * 1e6 for latency in latencies]}


with asyncio.Runner() as runner:
    for line in sys.stdin:
        name, in_flight, ms = line.split()
        print(json.dumps(runner.run(measure(name, int(in_flight), int(ms) / 1000))), flush=True)
