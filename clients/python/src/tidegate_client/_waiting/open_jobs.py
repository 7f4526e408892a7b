"""Tracks the `with` blocks of schedule(), so that close() can wait for them."""

import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass

from .._results import Decision

POLL_SECONDS = 0.01
WAITING_JOB_GRACE_SECONDS = 1
"""A job that close() has woken needs a moment to return its reservation, even if the timeout is 0."""


@dataclass(eq=False)
class OpenJob:
    """A block that has not ended."""

    owner: object
    """Its thread or task."""
    reservation: Decision | None = None
    """None while it waits."""


class OpenJobs:
    """The open jobs of a process. It has no lock, so a signal handler may use it."""

    def __init__(self) -> None:
        self._jobs: set[OpenJob] = set()

    @contextmanager
    def track(self, owner: object) -> Iterator[OpenJob]:
        """Count a job as open during the block."""
        job = OpenJob(owner)
        self._jobs.add(job)
        try:
            yield job
        finally:
            self._jobs.discard(job)

    def wait(self, deadline: float, caller: object) -> list[OpenJob]:
        """Wait for the jobs of all owners but `caller`. Return those that are still open at the deadline."""
        # A job of the caller, which may be a signal handler, cannot end meanwhile. It settles later.
        while jobs := [job for job in self._jobs.copy() if job.owner != caller]:
            is_any_waiting = any(job.reservation is None for job in jobs)
            grace = WAITING_JOB_GRACE_SECONDS if is_any_waiting else 0
            if time.monotonic() >= deadline + grace:
                break
            time.sleep(POLL_SECONDS)
        return jobs
