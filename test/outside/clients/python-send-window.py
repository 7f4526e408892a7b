"""The send window of the Python client, which lets several waiting jobs of one key call the service at once.

At first only one job may call. Each allowed answer that reports spare room widens the window by one, so two jobs
call together after two such answers. Equal jobs pool their answers: the oldest gets a permit, whichever call
brought it. A permit that no job takes must go back to the service.

The service is a fake, whose answers the test gives one by one.
"""

import asyncio
import queue
import unittest

from tidegate_client import AsyncClient, TidegateError

DECISION = {"policy": "mail", "key": "smtp", "source": "local", "limitName": "mail", "limit": 500, "remaining": 0}
HOLD = {"id": "a", "requests": [{"policy": "mail", "key": "smtp"}], "ttlMs": 600_000, "permitTtlMs": 0}
PERMIT = DECISION | HOLD | {"allowed": True, "retryAfterMs": 0}
PERMIT_WITH_ROOM = PERMIT | {"room": [{"jobs": 256, "gapUs": 0}]}
DENIAL = DECISION | {"allowed": False, "retryAfterMs": 60_000}


async def until(condition):
    async with asyncio.timeout(30):
        while not condition():
            await asyncio.sleep(0.002)


class SendWindow(unittest.IsolatedAsyncioTestCase):
    """Each test begins when jobs 0 and 1 have started, and the calls of jobs 2 and 3 are in flight."""

    async def asyncSetUp(self):
        self.client = AsyncClient("http://unused")
        self.client._core.remote.call = self.fake_service
        self.client._core.remote.send = lambda calls, **_: ("", [{"result": {"settled": True}}] * len(calls))
        # For each call in flight, the queue from which it takes its answer.
        self.in_flight = []
        # The numbers of the jobs that got their turn.
        self.started_jobs = []
        # The settlements that gave a permit back unused.
        self.returned_permits = []
        self.jobs = [asyncio.create_task(self.work(number)) for number in range(4)]

        # Jobs 0 and 1 call one after the other, and their answers widen the window to two.
        for _ in range(2):
            await until(lambda: self.in_flight)
            self.in_flight.pop().put(PERMIT_WITH_ROOM)
        await until(lambda: len(self.in_flight) == 2 and len(self.started_jobs) == 2)
        self.older_call, self.younger_call = self.in_flight

    def fake_service(self, method, body, _url=""):
        """Stands in for the service. Any call but a settlement blocks until the test puts its answer."""
        if method == "settle":
            if body.get("used") == 0:
                self.returned_permits.append(body)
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
                self.started_jobs.append(number)

    def jobs_in_window(self):
        """Returns the client's records of the jobs that have called, and have not yet taken an answer."""
        (wait_queue,) = self.client._core.queues._queues.values()
        return wait_queue.window._in_order()

    async def answer_and_wait(self, call, result):
        """Answers one call, and waits until the window has assigned the answer to a job."""
        call.put(result)
        await until(lambda: any(job.reply for job in self.jobs_in_window()))

    async def test_the_older_job_starts_if_only_the_call_of_the_younger_is_allowed(self):
        await self.answer_and_wait(self.older_call, DENIAL)
        self.younger_call.put(PERMIT_WITH_ROOM)
        await asyncio.gather(*self.jobs)

        self.assertEqual(self.started_jobs[2:], [2])

    async def test_a_job_whose_call_fails_passes_on_the_answer_that_it_was_given(self):
        # The younger call's permit goes to the older job, which then fails. So the younger job gets it after all.
        await self.answer_and_wait(self.younger_call, PERMIT_WITH_ROOM)
        self.older_call.put(TidegateError("a mistake"))
        await asyncio.gather(*self.jobs, return_exceptions=True)

        self.assertEqual(len(self.started_jobs), 3)
        self.assertEqual(self.returned_permits, [])

    async def test_cancelled_jobs_return_their_permits(self):
        await self.answer_and_wait(self.younger_call, PERMIT_WITH_ROOM)

        for job in self.jobs[2:]:
            job.cancel()
        await asyncio.gather(*self.jobs, return_exceptions=True)
        self.older_call.put(PERMIT_WITH_ROOM)
        await until(lambda: len(self.returned_permits) == 2)

        self.assertEqual(len(self.started_jobs), 2)

    async def test_close_returns_permits_that_were_handed_over_or_in_flight(self):
        await self.answer_and_wait(self.younger_call, PERMIT_WITH_ROOM)

        closing = asyncio.create_task(self.client.close())
        await until(lambda: self.client._core.queues.is_closed)
        self.older_call.put(PERMIT_WITH_ROOM)
        await asyncio.gather(closing, *self.jobs, return_exceptions=True)

        self.assertEqual(len(self.started_jobs), 2)
        self.assertEqual(len(self.returned_permits), 2)


unittest.main()
