"""Sends requests through the ASGI middleware. features.ts describes the input and the output."""

import asyncio
import itertools
import json
import sys
import time
from collections import Counter

from tidegate_client import AsyncClient
from tidegate_client.asgi import App, Message, RateLimitMiddleware, Receive, Scope, Send

client = AsyncClient(sys.argv[1], timeout=30)
user_keys = itertools.cycle(f"python:{number}" for number in range(100))


def limit(app: App, policy: str) -> App:
    return RateLimitMiddleware(app, client=client, policy=policy, key=lambda scope: scope["user"])


async def respond(scope: Scope, _receive: Receive, send: Send) -> None:
    source = scope["state"]["rate_limit"].source
    if source != "local":
        raise RuntimeError(f"Tidegate answered from the source {source}")
    await send({"type": "http.response.start", "status": 200, "headers": []})
    await send({"type": "http.response.body", "body": b""})


async def receive_nothing() -> Message:
    return {"type": "http.request"}


async def request(app: App, key: str, statuses: Counter[int]) -> None:
    async def send(message: Message) -> None:
        if "status" in message:
            statuses[message["status"]] += 1

    await app({"type": "http", "headers": [], "client": ("127.0.0.1", 1), "user": key}, receive_nothing, send)


async def run_trial(policy: str) -> int:
    statuses = Counter[int]()

    async def repeat_request(scope: Scope, receive: Receive, send: Send) -> None:
        await respond(scope, receive, send)
        await request(app, "python:trial", statuses)

    app = limit(repeat_request, policy)
    await request(app, "python:trial", statuses)
    return statuses[200]


async def measure(policy: str, in_flight: int, seconds: float) -> dict[str, float]:
    app, statuses = limit(respond, policy), Counter[int]()
    before, end = time.process_time(), time.monotonic() + seconds

    async def work() -> None:
        while time.monotonic() < end:
            await request(app, next(user_keys), statuses)

    await asyncio.gather(*(work() for _ in range(in_flight)))
    return {"cpuUs": (time.process_time() - before) * 1e6, "requests": statuses.total(), "denied": statuses[429]}


with asyncio.Runner() as runner:
    for line in sys.stdin:
        policy, in_flight, ms = line.split()
        work = run_trial(policy) if in_flight == "0" else measure(policy, int(in_flight), int(ms) / 1000)
        print(json.dumps(runner.run(work)), flush=True)
