"""Releases the permits of a request when its response has ended."""

import weakref
from dataclasses import dataclass

from .._client import Client, runtime_of
from .._reservations.hold_slot import has_hold
from .._results import Decision


@dataclass
class AllowedRequest:
    """A request that was allowed. Settling it more than once is harmless."""

    client: Client
    decision: Decision

    @property
    def needs_settlement(self) -> bool:
        """Whether it still holds anything."""
        return has_hold(self.decision)

    def settle(self) -> None:
        """Settle now, and wait for the service."""
        self.client.settle(self.decision)

    def settle_later(self) -> None:
        """Settle in the background. This is safe in an event loop and in a finalizer."""
        runtime_of(self.client).core.settle_later(self.decision)

    def settle_when_collected(self, response: object) -> None:
        """Make sure that a response that nobody closes, as in a test, does not keep its permit for ever."""
        weakref.finalize(response, self.settle_later)
