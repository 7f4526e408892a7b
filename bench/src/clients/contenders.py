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

url, redis, policy, per_hour = sys.argv[1:]
limit = limits.parse(f"{per_hour}/hour")
peer = limits.strategies.FixedWindowRateLimiter(limits.storage.RedisStorage(redis))
storage = limits.aio.storage.RedisStorage(f"async+{redis}", implementation="redispy")
async_peer = limits.aio.strategies.FixedWindowRateLimiter(storage)
client, async_client = Client(url, timeout=30), AsyncClient(url, timeout=30)
user_keys = itertools.cycle(f"user:{number}" for number in range(1000))
MAX_WAIT_SECONDS = 10  # too short for a refill, so the trial ends with a denial


def run_job(key):
    with client.schedule(policy, key, max_wait=MAX_WAIT_SECONDS) as decision:
        return decision


async def run_async_job(key):
    async with async_client.schedule(policy, key, max_wait=MAX_WAIT_SECONDS) as decision:
        return decision


CONTENDERS = {
    "peer": lambda key: peer.hit(limit, key),
    "tidegate": lambda key: client.check(policy, key),
    "async-peer": lambda key: async_peer.hit(limit, key),
    "async-tidegate": lambda key: async_client.check(policy, key),
    "job": run_job,
    "async-job": run_async_job,
}


def is_allowed(answer):
    """`limits` returns a bool, and raises its errors. Tidegate's decision must come from the counts in Redis."""
    if not isinstance(answer, bool) and answer.source not in ("store", "cache"):
        raise RuntimeError(f"Tidegate answered from the source {answer.source}")
    return bool(answer)


async def check_once(name):
    answer = CONTENDERS[name](f"trial:python:{name}")
    return is_allowed(await answer if name.startswith("async") else answer)


async def measure(name, in_flight, seconds):
    check, is_async, latencies = CONTENDERS[name], name.startswith("async"), []
    # Jobs share one key, so that they wait in one queue.
    keys = itertools.repeat(name) if name.endswith("job") else user_keys
    before, end = time.process_time(), time.monotonic() + seconds

    async def work():
        while (started := time.monotonic()) < end:
            answer = await check(next(keys)) if is_async else check(next(keys))
            latencies.append(time.monotonic() - started)
            assert is_allowed(answer), f"Redis has not allowed a check of {name}"

    await asyncio.gather(*(work() for _ in range(in_flight)))
    return {"cpuUs": (time.process_time() - before) * 1e6, "latenciesUs": [latency * 1e6 for latency in latencies]}


with asyncio.Runner() as runner:
    for line in sys.stdin:
        name, in_flight, ms = line.split()
        work = check_once(name) if in_flight == "0" else measure(name, int(in_flight), int(ms) / 1000)
        print(json.dumps(runner.run(work)), flush=True)
