"""Calls of the Python client that are wrong, interrupted or abandoned. None of them may leave a permit behind.

python.test.ts starts the service. Its policy "jobs" has one permit for each key, so a check shows whether that is
free. A test that damages a client creates its own, the `victim`, and observes it through the shared `client`.

The keeper is the client's thread that retries a settlement without an answer, which is called pending. Tests fake
the network by replacing `_core.remote._post`, which sends each HTTP request.
"""

import asyncio
import dataclasses
import decimal
import math
import multiprocessing
import os
import subprocess
import sys
import threading
import time
import unittest
from unittest import mock

from tidegate_client import AsyncClient, Client, TidegateError
from tidegate_client._aio.batches import MAX_CALLS
from tidegate_client._transport.call_queue import MAX_IN_FLIGHT

URL = os.environ["URL"]
client = Client(URL, timeout=20)


def cut_network(victim):
    """Returns a patch under which each request of this client fails."""
    return mock.patch.object(victim._core.remote, "_post", side_effect=OSError("cut"))


def without_retries():
    """Returns a patch under which the keeper retries no settlement during a test."""
    return mock.patch("tidegate_client._reservations.keeper.RETRY_SECONDS", 3600)


def client_in_outage():
    """Returns a client that knows the policies, has lost the service, and so counts by itself."""
    victim = Client(URL, timeout=20, on_service_failure="local")
    victim.ping()
    victim._core.remote._post = mock.Mock(side_effect=OSError("cut"))
    return victim


def wait_for_permit(key):
    with client.schedule("jobs", key, max_wait=30) as turn:
        assert turn, "the permit is still held"


class Mishaps(unittest.TestCase):
    def test_a_value_that_json_lacks_is_a_mistake_and_opens_no_circuit(self):
        # Nine calls, of which five would open the circuit if they counted as failures.
        for value in [math.inf, math.nan, decimal.Decimal(5)] * 3:
            limits = [{"algorithm": "fixed-window", "limit": value, "window": "1m"}]
            self.assertRaisesRegex(TidegateError, "finite numbers", client.check, "api", "json", limits=limits)

        with client.reserve("jobs", "json") as reservation:
            self.assertRaises(TidegateError, client.settle, reservation, used=math.nan)

        decision = client.peek("jobs", "json")
        self.assertIs(decision.allowed, True)
        self.assertEqual(decision.source, "local")

    def test_a_settlement_that_is_interrupted_is_sent_again(self):
        victim = Client(URL, timeout=20)

        with (
            victim.reserve("jobs", "interrupted") as reservation,
            mock.patch.object(victim._core.remote, "_post", side_effect=KeyboardInterrupt),
            without_retries(),
        ):
            self.assertRaises(KeyboardInterrupt, victim.settle, reservation)
        victim.close()

        self.assertTrue(client.peek("jobs", "interrupted"))

    def test_a_forked_worker_that_is_terminated_releases_its_permit(self):
        def before_work(victim):
            # A job checks for a closed client before and after it reserves. The second time, the worker exits.
            closed_check = "tidegate_client._waiting.job.Job._raise_if_closed"
            terminated = mock.patch(closed_check, side_effect=[None, SystemExit])
            with terminated, victim.schedule("jobs", "terminated"):
                pass

        def in_settlement(victim):
            remote = victim._core.remote
            with victim.reserve("jobs", "terminated"):
                remote._post = mock.Mock(wraps=remote._post, side_effect=[SystemExit, mock.DEFAULT])

        for work in before_work, in_settlement:
            # Such a worker ends before the thread of the keeper runs again.
            with self.subTest(work.__name__), mock.patch("tidegate_client._reservations.keeper.Keeper._run"):
                self.assertRaises(SystemExit, work, Client(URL, timeout=20))
                self.assertTrue(client.peek("jobs", "terminated"))

    def test_a_job_behind_an_older_one_rests_but_not_beyond_max_wait(self):
        victim = Client(URL, timeout=20)
        body = {"policy": "jobs", "key": "rests"}
        # Two jobs ask for a held permit. The service tells the younger one to rest before it asks again.
        with client.reserve("jobs", "rests"):
            for name, waited_ms in ("older", 600_000), ("younger", 60_000):
                waiter = {"id": name, "waitedMs": waited_ms, "keepMs": [10_000]}
                url, answer = victim._core.remote.call("reserve", body | {"waiter": waiter})

        # From now on, each call gets the answer of the younger job.
        victim._core.remote.call = lambda *_: (url, answer)
        rest_seconds = answer["result"]["restMs"] / 1000

        for max_wait, pause in [(math.inf, rest_seconds), (0.25, 0.25)]:
            with mock.patch("tidegate_client._waiting.job.Job._time_left", return_value=max_wait):
                # This generator yields the seconds to sleep before each attempt.
                steps = victim._core.find_turn(body, max_wait, wake=mock.Mock(), abandon=mock.Mock())
                self.assertEqual([next(steps), next(steps)], [0, pause])
                steps.close()

    def test_close_does_not_cut_short_a_job_of_its_own_thread(self):
        victim = Client(URL, timeout=20)
        with victim.schedule("jobs", "closing"):
            victim.close(0)
            self.assertFalse(client.peek("jobs", "closing"))
        self.assertTrue(client.peek("jobs", "closing"))

    def test_a_wrong_settlement_that_is_sent_again_still_releases_its_permit(self):
        victim = Client(URL, timeout=20)
        with victim.reserve("jobs", "wrong") as reservation:
            with cut_network(victim):
                self.assertTrue(victim.settle(reservation, used=[1, 1]).pending)
        wait_for_permit("wrong")

    def test_the_end_of_the_process_sends_a_pending_settlement(self):
        # `if True:` permits the indentation, and os.stat("") raises an OSError, as a lost connection does.
        program = """if True:
            import os, tidegate_client
            tidegate_client._reservations.keeper.RETRY_SECONDS = 3600
            client = tidegate_client.Client(os.environ["URL"], timeout=20)
            with client.reserve("jobs", "exit") as reservation:
                client._core.remote._post = lambda *_: os.stat("")
                assert client.settle(reservation).pending
                del client._core.remote._post
        """

        subprocess.run([sys.executable, "-c", program], check=True)

        self.assertTrue(client.peek("jobs", "exit"))

    def test_the_end_of_a_child_of_multiprocessing_sends_a_pending_settlement(self):
        def work():
            without_retries().start()
            with client.reserve("jobs", "child") as reservation:
                with cut_network(client):
                    assert client.settle(reservation).pending

        child = multiprocessing.get_context("fork").Process(target=work)
        child.start()
        child.join()

        self.assertEqual(child.exitcode, 0)
        self.assertIs(client.peek("jobs", "child").allowed, True)

    def test_a_generator_may_be_collected_while_the_client_has_a_lock(self):
        def stream():
            with client.reserve("jobs", "collected"):
                yield

        def collect():
            chunks = stream()
            next(chunks)
            # Dropping the generator ends its block, which must not wait for these locks.
            with client._core.queues._lock, client._core.remote._endpoints[0].circuit._lock:
                del chunks

        thread = threading.Thread(target=collect, daemon=True)
        thread.start()
        thread.join(30)

        self.assertFalse(thread.is_alive())
        wait_for_permit("collected")

    def test_a_task_that_is_collected_releases_its_permit_without_an_executor(self):
        victim = AsyncClient(URL, timeout=20)

        async def work():
            async with victim.schedule("jobs", "dropped"):
                # Python closes a collected task with GeneratorExit, perhaps when no thread can be started.
                victim._async_core._pools.for_holds._executor.shutdown()
                raise GeneratorExit

        async def drop():
            with self.assertRaises(GeneratorExit):
                await work()

        asyncio.run(drop())
        wait_for_permit("dropped")

    def test_a_short_list_of_costs_releases_all_permits_in_an_outage(self):
        victim = client_in_outage()

        requests = [{"policy": "api", "key": "short"}, {"policy": "jobs", "key": "short"}]
        with victim.reserve(requests) as reservation:
            victim.settle(reservation, [1])

        self.assertTrue(victim.peek("jobs", "short"))

    def test_a_client_that_is_dropped_closes_its_connections(self):
        victim = Client(URL, timeout=20)
        victim.ping()
        ((connection, _),) = victim._core.remote._endpoints[0].connections._idle

        del victim

        self.assertIsNone(connection.sock)

    def test_a_decision_of_the_fallback_can_become_a_dictionary(self):
        victim = client_in_outage()

        fields = dataclasses.asdict(victim.check("api", "copied"))

        self.assertEqual(fields["source"], "fallback")

    def test_a_burst_that_hangs_after_its_first_answers_is_denied(self):
        victim = AsyncClient(URL, timeout=60)
        victim._sync.ping()
        remote = victim._core.remote
        post = remote._post
        in_flight = threading.Barrier(MAX_IN_FLIGHT // MAX_CALLS)
        answered = threading.Event()

        def hang(*_):
            # Once all requests are in flight, one of them records an answer of the service. Then all time out.
            if in_flight.wait(30) == 0:
                remote._endpoints[0].succeeded()
                answered.set()
            answered.wait(30)
            raise TimeoutError

        async def burst():
            return await asyncio.gather(*(victim.check("api", f"hangs{at}") for at in range(MAX_IN_FLIGHT)))

        remote._post = hang
        self.assertEqual({decision.source for decision in asyncio.run(burst())}, {"overload"})

        remote._post = post
        self.assertEqual(victim._sync.check("api", "hangs").source, "local")

    def test_the_settlement_of_a_cancelled_task_is_charged(self):
        victim = AsyncClient(URL, timeout=20)

        post = victim._core.remote._post

        # The settlement with the real cost is slow. The one at the end of the block must not overtake it.
        def slowly(endpoint, data, *rest):
            time.sleep(0.2 if '"used"' in data else 0)
            return post(endpoint, data, *rest)

        async def work():
            async with victim.reserve("llm", "cancelled", cost={"tokens": 1}) as reservation:
                asyncio.current_task().cancel()
                await victim.settle(reservation, {"tokens": 30})

        victim._core.remote._post = slowly

        self.assertRaises(asyncio.CancelledError, asyncio.run, work())
        self.assertEqual(client.usage("llm", "cancelled").limits[0].used, 30)


unittest.main()
