"""Tasks of clients/python that call at once, with a service whose answers the test gives one by one."""

import asyncio
import queue
import unittest

from tidegate_client import AsyncClient, TidegateError

DECISION = {"policy": "mail", "key": "smtp", "source": "local", "limitName": "mail", "limit": 500, "remaining": 0}
PERMIT = DECISION | {"allowed": True, "retryAfterMs": 0, "id": "a", "requests": [], "ttlMs": 600_000, "permitTtlMs": 0}
ROOMY_PERMIT = PERMIT | {"room": [{"jobs": 256, "gapUs": 0}]}
DENIAL = DECISION | {"allowed": False, "retryAfterMs": 60_000}


async def until(condition):
    async with asyncio.timeout(30):
        while not condition():
            await asyncio.sleep(0.002)


class SendWindow(unittest.IsolatedAsyncioTestCase):
    """Each test begins when jobs 0 and 1 have started, and the calls of jobs 2 and 3 are in flight."""

    async def asyncSetUp(self):
        self.client = AsyncClient("http://unused")
        self.client._core.remote.call = self.call
        # For each call in flight, the queue from which it takes its answer.
        self.in_flight = []
        # The numbers of the jobs that got their turn.
        self.started = []
        # The settlements that gave a permit back unused.
        self.returned = []
        self.jobs = [asyncio.create_task(self.work(number)) for number in range(4)]

        for _ in range(2):
            await until(lambda: self.in_flight)
            self.in_flight.pop().put(ROOMY_PERMIT)
        await until(lambda: len(self.in_flight) == 2 and len(self.started) == 2)
        self.older_call, self.younger_call = self.in_flight

    def call(self, method, body, _url=""):
        """Stands in for the service. Any call but a settlement blocks until the test puts its answer."""
        if method == "settle":
            if body.get("used") == 0:
                self.returned.append(body)
            return "", {"result": {"settled": True}}

        results = queue.SimpleQueue()
        self.in_flight.append(results)
        result = results.get(timeout=30)
        if isinstance(result, Exception):
            raise result
        return "", {"result": result}

    async def work(self, number):
        async with self.client.schedule("mail", "smtp", max_wait=30) as turn:
            if turn:
                self.started.append(number)

    async def answer_first(self, call, result):
        """Answers one call, and waits until the window has passed the answer on."""
        (waiting,) = self.client._core.queues._queues.values()
        call.put(result)
        await until(lambda: any(sender.reply for sender in waiting.window._in_order()))

    async def test_the_older_job_starts_if_only_the_call_of_the_younger_is_allowed(self):
        await self.answer_first(self.older_call, DENIAL)
        self.younger_call.put(ROOMY_PERMIT)
        await asyncio.gather(*self.jobs)

        self.assertEqual(self.started[2:], [2])

    async def test_a_job_whose_call_fails_passes_on_the_answer_that_it_was_given(self):
        await self.answer_first(self.younger_call, ROOMY_PERMIT)
        self.older_call.put(TidegateError("a mistake"))
        await asyncio.gather(*self.jobs, return_exceptions=True)

        self.assertEqual(len(self.started), 3)
        self.assertEqual(self.returned, [])

    async def test_cancelled_jobs_return_their_permits(self):
        await self.answer_first(self.younger_call, ROOMY_PERMIT)

        for job in self.jobs[2:]:
            job.cancel()
        await asyncio.gather(*self.jobs, return_exceptions=True)
        self.older_call.put(ROOMY_PERMIT)
        await until(lambda: len(self.returned) == 2)

        self.assertEqual(len(self.started), 2)

    async def test_close_returns_permits_that_were_handed_over_or_in_flight(self):
        await self.answer_first(self.younger_call, ROOMY_PERMIT)

        closing = asyncio.create_task(self.client.close())
        await until(lambda: self.client._core.queues.is_closed)
        self.older_call.put(ROOMY_PERMIT)
        await asyncio.gather(closing, *self.jobs, return_exceptions=True)

        self.assertEqual(len(self.started), 2)
        self.assertEqual(len(self.returned), 2)


unittest.main()
