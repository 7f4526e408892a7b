"""The fallback of clients/python, once new keys have to share their buckets."""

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


unittest.main()
