"""The fallback of clients/python: once new keys have to share their buckets, and from one outage to the next."""

import unittest
from unittest import mock

from tidegate_client._fallback.fallback import Fallback

LIMIT = {"algorithm": "token-bucket", "name": "api", "id": "/1d", "limit": 1, "windowMs": 86_400_000, "soft": False}
CATALOG = {"policies": {"api": {}}, "limits": {"api": {"": [LIMIT]}}}
HOURLY = {"algorithm": "token-bucket", "capacity": 2, "refill": "1/h"}
FAST = {"algorithm": "token-bucket", "capacity": 9, "refill": "9/s"}


@mock.patch("tidegate_client._fallback.buckets.MAX_BUCKETS", 4)
@mock.patch("time.monotonic", lambda: 0)
class FullFallback(unittest.TestCase):
    def fill(self):
        """Uses up all four buckets that keys can have for themselves."""
        self.fallback = Fallback("local", 1)
        for key in "abcd":
            self.wait_for(key=key)

    def wait_for(self, *limits, key="ada"):
        """Makes a check, and returns the seconds until a retry: 0 if it is allowed."""
        request = {"policy": "api", "key": key} | ({"limits": limits} if limits else {})
        return round(self.fallback.decide(CATALOG, "check", request, is_overload=False).retry_after)

    def test_a_shared_bucket_follows_the_id_of_its_limit(self):
        self.fill()
        lists = [[HOURLY, FAST], [FAST, HOURLY], [HOURLY], [FAST]]

        waits = [self.wait_for(*limits) for limits in lists]

        self.assertEqual(waits, [0, 0, 3600, 0])

    def test_ever_new_limits_of_requests_take_bounded_memory(self):
        self.fill()
        self.wait_for(HOURLY)

        self.assertEqual([self.wait_for(FAST | {"name": name}) for name in "abcde"], [0, 0, 0, 1, 1])
        self.assertEqual(self.wait_for(HOURLY), 0)
        self.assertEqual(self.wait_for(), 0)
        self.assertEqual(len(self.fallback._counts._buckets._shared_ad_hoc), 4)

        with mock.patch("time.monotonic", lambda: 1):
            self.assertEqual(self.wait_for(FAST), 0)
            self.assertEqual(self.wait_for(HOURLY), 3599)


class SeveralOutages(unittest.TestCase):
    def setUp(self):
        self.service_answered_at = 0
        self.fallback = Fallback("local", 1, lambda: self.service_answered_at)

    def allows(self, minute):
        request = {"policy": "api", "key": "ada"}
        with mock.patch("time.monotonic", lambda: 60 * minute):
            return self.fallback.decide(CATALOG, "check", request, is_overload=False).allowed

    def test_a_count_ends_15_minutes_after_its_last_charge(self):
        self.assertTrue(self.allows(minute=10))
        self.service_answered_at = 60 * 11

        self.assertEqual([self.allows(minute) for minute in (24, 25, 26)], [False, True, False])

    def test_a_count_stays_within_one_outage(self):
        self.service_answered_at = 60 * 9

        self.assertEqual([self.allows(minute) for minute in (10, 100)], [True, False])


unittest.main()
