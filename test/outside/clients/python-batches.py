"""The AsyncClient sends the calls of one tick of the event loop as a batch, in one HTTP request.

A pool of 64 threads sends the batches, but only 64 calls may be in flight, so further batches queue. A call that
queues for too long is denied with the source "overload". The source "local" means that the service decided.

python.test.ts starts the service. Its policy "api" has 3 units for each key, or 10 under the plan "pro", and "jobs"
has one permit. Each test has keys of its own.
"""

import asyncio
import json
import math
import os
import threading
import time
import unittest
from unittest import mock

from tidegate_client import AsyncClient, TidegateError
from tidegate_client._aio import call_pool as _call_pool
from tidegate_client._fallback import buckets as _buckets
from tidegate_client._transport import remote as _remote

BATCH_SIZE = 32
THREADS = 64
BATCHES_IN_FLIGHT = 2


class Batches(unittest.IsolatedAsyncioTestCase):
    """Spies on the HTTP requests of the client.

    `batch_sizes` has the number of calls in each. `before_answer` runs in the sending thread when an answer arrives,
    so a test can hold the answer back, or lose it by raising an error.
    """

    async def asyncSetUp(self):
        self.client = AsyncClient([os.environ["URL"]] * 2, timeout=20)
        await self.client.ping()
        self.batch_sizes = []
        self.before_answer = lambda: None
        self.remote = self.client._core.remote
        post = self.remote._post

        def record(endpoint, data, *rest):
            self.batch_sizes.append(len(json.loads(data)["calls"]))
            answers = post(endpoint, data, *rest)
            self.before_answer()
            return answers

        self.remote._post = record

    def check(self, key="", **fields):
        return asyncio.create_task(self.client.check("api", self.id() + key, **fields))

    def guard(self, policy, key=""):
        """Starts the call that a middleware makes for a request."""
        return asyncio.create_task(self.client._async_core.guard({"policy": policy, "key": self.id() + key}))

    async def assert_permit_is_free(self, key=""):
        decision = await self.client.peek("jobs", self.id() + key)
        self.assertEqual((decision.allowed, decision.source), (True, "local"))

    def cancel_in_flight(self, task):
        self.before_answer = lambda: task.get_loop().call_soon_threadsafe(task.cancel)

    async def test_each_check_gets_its_own_answer(self):
        decisions = await asyncio.gather(*(self.check(str(number)) for number in range(70)))

        self.assertEqual([answer.key for answer in decisions], [f"{self.id()}{number}" for number in range(70)])
        self.assertEqual(sorted(self.batch_sizes), [70 - 2 * BATCH_SIZE, BATCH_SIZE, BATCH_SIZE])

    async def test_a_mistake_affects_only_its_caller(self):
        # Only the service can tell that the plan is wrong. The other two mistakes are never sent.
        wrong = self.check(plan="misspelt"), self.check(limits=[{"limit": math.inf}]), self.check(cost=-1)
        *errors, decision = await asyncio.gather(*wrong, self.check(), return_exceptions=True)

        self.assertEqual([type(error) for error in errors], [TidegateError] * 3)
        self.assertEqual(decision.source, "local")
        self.assertEqual(self.batch_sizes, [2])

    async def test_a_cancellation_affects_only_its_caller(self):
        unsent, sent, patient = self.check(), self.check(), self.check()
        self.cancel_in_flight(sent)
        # After one tick, the three calls are collected but not yet sent.
        await asyncio.sleep(0)
        unsent.cancel()

        self.assertEqual((await patient).remaining, 3 - 2)
        self.assertTrue(sent.cancelled())
        self.assertEqual(self.batch_sizes, [2])

    async def test_a_lost_batch_is_one_failure_and_is_not_sent_again(self):
        self.before_answer = mock.Mock(side_effect=[OSError("cut"), None])

        with self.assertNoLogs("tidegate_client"):
            decisions = await asyncio.gather(*(self.check(plan="pro") for _ in range(7)))

        self.assertEqual({answer.source for answer in decisions}, {"fallback"})
        self.assertEqual((await self.check(plan="pro")).remaining, 10 - 7 - 1)

    async def test_a_flood_of_one_key_lets_no_other_key_fail_open(self):
        await self.check("quiet", cost=3)

        decisions = await asyncio.gather(*(self.check("hot" if number % 50 else "quiet") for number in range(1000)))

        self.assertEqual([answer.key for answer in decisions if answer], [f"{self.id()}hot"] * 3)

    async def test_a_quiet_key_does_not_wait_for_a_flood_of_calls_that_go_alone(self):
        may_answer = threading.Event()
        post = self.remote._post

        def stall(endpoint, data, *rest):
            if "-hot" in data:
                may_answer.wait()
            return post(endpoint, data, *rest)

        # A list is never batched.
        shared = {"policy": "llm", "key": self.id(), "cost": {"tokens": 1}}

        async def reserve(key):
            async with self.client.reserve([{"policy": "api", "key": self.id() + key}, shared]) as reservation:
                return reservation.source

        self.remote._post = stall
        flood = asyncio.gather(*(reserve("-hot") for _ in range(200)))
        try:
            self.assertEqual(await asyncio.wait_for(asyncio.create_task(reserve("-quiet")), 30), "local")
        finally:
            may_answer.set()
            await flood

    async def test_a_new_call_goes_before_a_batch_of_distinct_keys(self):
        answers = threading.Semaphore(0)
        queue = self.remote._normal_queue
        self.before_answer = answers.acquire

        async def until_all_threads_wait(sent):
            waiting = THREADS - BATCHES_IN_FLIGHT
            async with asyncio.timeout(15):
                while 1 not in self.batch_sizes and (len(self.batch_sizes), len(queue._waiting)) != (sent, waiting):
                    await asyncio.sleep(0.005)

        # More batches than there are threads.
        checks = [self.check(str(number)) for number in range(70 * BATCH_SIZE)]
        try:
            await until_all_threads_wait(2)
            checks.append(self.check("new"))
            # Let the loop submit the new call.
            for _ in range(3):
                await asyncio.sleep(0)
            # One answer frees a thread, and the next one a turn.
            for sent in 3, 4:
                answers.release()
                await until_all_threads_wait(sent)
            self.assertEqual(self.batch_sizes, [BATCH_SIZE] * 3 + [1])
        finally:
            answers.release(100)
        self.assertTrue(all(await asyncio.gather(*checks)))

    async def test_calls_beyond_the_memory_of_the_queue_are_shed_unsent(self):
        may_answer = threading.Event()
        self.before_answer = lambda: may_answer.wait(30)
        # The memory suffices for one batch, but not for two.
        with mock.patch.object(_call_pool, "MAX_QUEUED_BYTES", 40_000), self.assertLogs("tidegate_client"):
            checks = [self.check(str(number)) for number in range(2 * BATCH_SIZE)]
            await checks[-1]
            may_answer.set()
            sources = [(await check).source for check in checks]
            self.assertEqual(sources, ["local"] * BATCH_SIZE + ["overload"] * BATCH_SIZE)
        self.assertEqual(self.batch_sizes, [BATCH_SIZE])

    def source_after_queueing(self, seconds, method):
        """Makes a call that seems to have queued for this long, and returns the source of its decision."""
        _remote.queued.since = time.monotonic() - seconds
        return self.client._core.decide(method, {"policy": "api", "key": self.id()}).source

    async def test_a_stall_does_not_let_the_rest_of_a_batch_pass(self):
        # The service last answered a second ago, and a call has just failed. One call was queued before that answer,
        # and the other after it.
        now = time.monotonic()
        self.remote._timeout = 0.25
        self.remote._load._failed_at = now
        self.remote._load._answered_at = self.remote._endpoints[0].answered_at = now - 1

        with mock.patch.object(_remote, "MAX_QUEUE_SECONDS", 60), self.assertLogs("tidegate_client"):
            sources = [self.source_after_queueing(seconds, "check") for seconds in (30, 0.5)]

        self.assertEqual(sources, ["overload", "fallback"])
        self.assertEqual(self.batch_sizes, [])

    async def test_a_middleware_queues_for_less_time_than_a_check(self):
        # A middleware's call may queue for half a second.
        self.remote._timeout = 0.25
        with mock.patch.object(_remote, "MAX_QUEUE_SECONDS", 60), self.assertLogs("tidegate_client"):
            self.assertEqual(self.source_after_queueing(0.6, "guard"), "overload")
            self.assertEqual(self.batch_sizes, [])

            self.source_after_queueing(0.6, "check")
        self.assertEqual(self.batch_sizes[0], 1)

    async def test_a_full_fallback_keeps_its_counts_and_limits_new_keys(self):
        # The catalog is the client's copy of the policies. With this setting, it counts by itself in an outage.
        self.remote.catalog["policies"]["api"]["onStoreFailure"] = "local"
        self.before_answer = mock.Mock(side_effect=OSError("cut"))

        with mock.patch.object(_buckets, "MAX_BUCKETS", 1):
            allowed = [bool(await self.check(key, cost=3)) for key in ("old", "new", "old", "new")]

        self.assertEqual(allowed, [True, True, False, False])

    async def test_a_middleware_shares_a_request_within_a_policy(self):
        await asyncio.gather(*(self.guard(policy, key) for policy in ["api", "queue", "jobs"] for key in "ab"))

        self.assertEqual(self.batch_sizes, [2, 2, 2])

    async def test_only_a_request_that_lacks_a_permit_waits_for_one(self):
        decisions = await asyncio.gather(*(self.guard("jobs", key) for key in "aab"))

        self.assertEqual([bool(decision) for decision in decisions], [True, False, True])
        self.assertEqual(self.batch_sizes, [3, 1])

    async def test_a_permit_that_returns_after_the_first_try_is_taken(self):
        holder = await self.guard("jobs")

        def release():
            self.before_answer = lambda: None
            self.client._sync.settle(holder)

        self.before_answer = release

        self.assertTrue(await self.guard("jobs"))

    async def test_settlements_share_a_request_and_a_mistake_affects_only_its_caller(self):
        wrong, *others = await asyncio.gather(*(self.guard("jobs", str(number)) for number in range(BATCH_SIZE)))

        settling = self.client.settle(wrong, [1, 1]), *map(self.client.settle, others)
        error, *settlements = await asyncio.gather(*settling, return_exceptions=True)

        self.assertIs(type(error), TidegateError)
        self.assertEqual({settlement.settled for settlement in settlements}, {True})
        self.assertEqual(self.batch_sizes[:2], [BATCH_SIZE, BATCH_SIZE])
        self.assertTrue(await self.client.settle(wrong))

    async def test_a_wrong_settlement_of_a_cancelled_task_still_releases_its_permit(self):
        async def work():
            async with self.client.reserve("jobs", self.id()) as reservation:
                asyncio.current_task().cancel()
                await self.client.settle(reservation, [1, 1])

        await asyncio.wait([asyncio.create_task(work())])

        await self.assert_permit_is_free()

    async def test_close_waits_for_the_settlement_of_a_cancelled_task(self):
        settling = asyncio.create_task(self.client.settle(await self.guard("jobs")))
        await asyncio.sleep(0)
        settling.cancel()

        await self.client.close()

        await self.assert_permit_is_free()

    async def test_close_sends_the_settlement_of_a_loop_that_has_stopped(self):
        reservation = await self.guard("jobs")
        settling = []

        async def begin_to_settle():
            settling.append(asyncio.create_task(self.client.settle(reservation)))

        stopped = asyncio.new_event_loop()
        await asyncio.to_thread(stopped.run_until_complete, begin_to_settle())
        await self.client.close()

        await self.assert_permit_is_free()
        await asyncio.to_thread(stopped.run_until_complete, settling[0])
        stopped.close()

    async def test_the_permits_of_a_lost_batch_are_released(self):
        self.before_answer = mock.Mock(side_effect=OSError("cut"))
        reservations = await asyncio.gather(*(self.guard("jobs", key) for key in "ab"))
        self.before_answer = lambda: None

        await asyncio.gather(*map(self.client.settle, reservations))
        await self.client.close()

        for key in "ab":
            await self.assert_permit_is_free(key)

    async def test_a_cancelled_request_releases_its_permit(self):
        cancelled, patient = self.guard("jobs"), self.guard("jobs", "patient")
        self.cancel_in_flight(cancelled)

        self.assertTrue(await patient)

        async with self.client.schedule("jobs", self.id(), max_wait=30) as turn:
            self.assertTrue(turn)

    async def test_a_cancelled_request_releases_a_permit_that_the_catalog_lacks(self):
        # The client now believes that the policy has no concurrency limit.
        self.remote.catalog["limits"]["jobs"][""] = []
        task = self.guard("jobs")
        self.cancel_in_flight(task)

        await asyncio.wait([task])

        async with self.client.schedule("jobs", self.id(), max_wait=30) as turn:
            self.assertTrue(turn)


unittest.main()
