"""Concurrent checks of clients/python share a request. python.test.ts starts the service."""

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


class Batches(unittest.IsolatedAsyncioTestCase):
    """`sizes` has the number of calls in each request, at most 32. `before_answer` runs when its answer arrives."""

    async def asyncSetUp(self):
        self.client = AsyncClient([os.environ["URL"]] * 2, timeout=20)
        await self.client.ping()
        self.sizes = []
        self.before_answer = lambda: None
        remote = self.client._core.remote
        post = remote._post

        def record(endpoint, data, *rest):
            self.sizes.append(len(json.loads(data)["calls"]))
            answers = post(endpoint, data, *rest)
            self.before_answer()
            return answers

        remote._post = record

    def check(self, key="", **fields):
        return asyncio.create_task(self.client.check("api", self.id() + key, **fields))

    def guard(self, policy):
        return asyncio.create_task(self.client._async_core.guard({"policy": policy, "key": self.id()}))

    def cancel_in_flight(self, task):
        self.before_answer = lambda: task.get_loop().call_soon_threadsafe(task.cancel)

    async def test_each_check_gets_its_own_answer(self):
        decisions = await asyncio.gather(*(self.check(str(number)) for number in range(70)))

        self.assertEqual([one.key for one in decisions], [f"{self.id()}{number}" for number in range(70)])
        self.assertEqual(sorted(self.sizes), [6, 32, 32])

    async def test_a_mistake_affects_only_its_caller(self):
        wrong = self.check(plan="misspelt"), self.check(limits=[{"limit": math.inf}]), self.check(cost=-1)
        *errors, decision = await asyncio.gather(*wrong, self.check(), return_exceptions=True)

        self.assertEqual([type(error) for error in errors], [TidegateError] * 3)
        self.assertEqual(decision.source, "local")
        self.assertEqual(self.sizes, [2])

    async def test_a_cancellation_affects_only_its_caller(self):
        unsent, sent, patient = self.check(), self.check(), self.check()
        self.cancel_in_flight(sent)
        await asyncio.sleep(0)
        unsent.cancel()

        self.assertEqual((await patient).remaining, 1)
        self.assertTrue(sent.cancelled())
        self.assertEqual(self.sizes, [2])

    async def test_a_lost_batch_is_one_failure_and_is_not_sent_again(self):
        self.before_answer = mock.Mock(side_effect=[OSError("cut"), None])

        with self.assertNoLogs("tidegate_client"):
            decisions = await asyncio.gather(*(self.check(plan="pro") for _ in range(7)))

        self.assertEqual({one.source for one in decisions}, {"fail-open"})
        self.assertEqual((await self.check(plan="pro")).remaining, 2)

    async def test_a_flood_of_one_key_lets_no_other_key_fail_open(self):
        await self.check("quiet", cost=3)

        decisions = await asyncio.gather(*(self.check("hot" if number % 50 else "quiet") for number in range(1000)))

        self.assertEqual([one.key for one in decisions if one], [f"{self.id()}hot"] * 3)

    async def test_a_quiet_key_does_not_wait_for_a_flood_of_calls_that_go_alone(self):
        remote, may_answer = self.client._core.remote, threading.Event()
        post = remote._post

        def stall(endpoint, data, *rest):
            if "-hot" in data:
                may_answer.wait()
            return post(endpoint, data, *rest)

        async def reserve(key):
            async with self.client.reserve("api", self.id() + key) as reservation:
                return reservation.source

        remote._post = stall
        flood = asyncio.gather(*(reserve("-hot") for _ in range(200)))
        try:
            self.assertEqual(await asyncio.wait_for(asyncio.create_task(reserve("-quiet")), 30), "local")
        finally:
            may_answer.set()
            await flood

    async def test_a_new_call_goes_before_a_batch_of_distinct_keys(self):
        answers = threading.Semaphore(0)
        queue = self.client._core.remote._normal_queue
        self.before_answer = answers.acquire

        async def until_all_threads_wait(sent):
            async with asyncio.timeout(15):
                while 1 not in self.sizes and (len(self.sizes), len(queue._waiting)) != (sent, 62):
                    await asyncio.sleep(0.005)

        checks = [self.check(str(number)) for number in range(70 * 32)]
        try:
            await until_all_threads_wait(2)
            checks.append(self.check("new"))
            for _ in range(3):
                await asyncio.sleep(0)
            # One answer frees a thread, and the next one a turn.
            for sent in 3, 4:
                answers.release()
                await until_all_threads_wait(sent)
            self.assertEqual(self.sizes, [32, 32, 32, 1])
        finally:
            answers.release(100)
        self.assertTrue(all(await asyncio.gather(*checks)))

    async def test_calls_beyond_the_memory_of_the_queue_are_shed_unsent(self):
        may_answer = threading.Event()
        self.before_answer = lambda: may_answer.wait(30)
        with mock.patch.object(_call_pool, "MAX_QUEUED_BYTES", 40_000), self.assertLogs("tidegate_client"):
            checks = [self.check(str(number)) for number in range(64)]
            await checks[-1]
            may_answer.set()
            self.assertEqual([(await check).source for check in checks], ["local"] * 32 + ["overload"] * 32)
        self.assertEqual(self.sizes, [32])

    def source_after_queueing(self, seconds, method):
        _remote.queued.since = time.monotonic() - seconds
        return self.client._core.decide(method, {"policy": "api", "key": self.id()}).source

    async def test_a_stall_does_not_let_the_rest_of_a_batch_pass(self):
        remote, now = self.client._core.remote, time.monotonic()
        remote._timeout, remote._load._failed_at = 0.25, now
        remote._load._answered_at = remote._endpoints[0].answered_at = now - 1

        with mock.patch.object(_remote, "MAX_QUEUE_SECONDS", 60), self.assertLogs("tidegate_client"):
            sources = [self.source_after_queueing(seconds, "check") for seconds in (30, 0.5)]

        self.assertEqual(sources, ["overload", "fail-open"])
        self.assertEqual(self.sizes, [])

    async def test_a_middleware_queues_for_less_time_than_a_check(self):
        self.client._core.remote._timeout = 0.25
        with mock.patch.object(_remote, "MAX_QUEUE_SECONDS", 60), self.assertLogs("tidegate_client"):
            self.assertEqual(self.source_after_queueing(0.6, "guard"), "overload")
            self.assertEqual(self.sizes, [])

            self.source_after_queueing(0.6, "check")
        self.assertEqual(self.sizes[0], 1)

    async def test_a_full_fallback_keeps_its_counts_and_limits_new_keys(self):
        self.client._core.remote.catalog["policies"]["api"]["onStoreFailure"] = "local"
        self.before_answer = mock.Mock(side_effect=OSError("cut"))

        with mock.patch.object(_buckets, "MAX_BUCKETS", 1):
            allowed = [bool(await self.check(key, cost=3)) for key in ("old", "new", "old", "new")]

        self.assertEqual(allowed, [True, True, False, False])

    async def test_a_middleware_shares_a_request_within_a_policy_without_permits(self):
        await asyncio.gather(*(self.guard(policy) for policy in ["api", "queue", "jobs"] * 2))

        self.assertEqual(sorted(self.sizes), [1, 1, 2, 2])

    async def test_a_cancelled_request_releases_a_permit_that_the_catalog_lacks(self):
        self.client._core.remote.catalog["limits"]["jobs"][""] = []
        task = self.guard("jobs")
        self.cancel_in_flight(task)

        await asyncio.wait([task])

        async with self.client.schedule("jobs", self.id(), max_wait=30) as turn:
            self.assertTrue(turn)


unittest.main()
