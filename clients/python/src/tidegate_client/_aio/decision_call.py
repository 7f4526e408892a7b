"""A check, a reservation or the call of a middleware, as part of a batch."""

from .._core import Core, with_new_id
from .._requests import Json, requests_in
from .._results import Decision
from .._transport.protocol import encode_call
from .._transport.remote import Receive
from .batches import BatchedCall


class DecisionCall(BatchedCall[Decision]):
    """If its task is cancelled, it is not sent, or its reservation is abandoned."""

    def __init__(self, core: Core, method: str, body: Json) -> None:
        super().__init__(method, requests_in(body), self._encode(method, body))
        self._core = core
        self._body = body

    def is_wanted(self) -> bool:
        return not self.future.done()

    def finish(self, receive: Receive) -> Decision:
        return self._core.finish_decision(self.method, self._body, receive)

    def abandon(self, result: Decision) -> None:
        self._core.abandon(result)

    def _encode(self, method: str, body: Json) -> str:
        return encode_call(method, body)


class NoFreePermitError(Exception):
    """A request lacks only a permit. The service has neither charged nor reported it, and expects another call."""


class FirstTry(DecisionCall):
    """The call of a middleware, without the wait for a permit. It may raise NoFreePermitError."""

    def __init__(self, core: Core, body: Json) -> None:
        super().__init__(core, "guard", with_new_id(body))

    def finish(self, receive: Receive) -> Decision:
        def receive_final() -> tuple[str, Json]:
            url, answer = receive()
            if answer["result"].get("provisional"):
                raise NoFreePermitError
            return url, answer

        return super().finish(receive_final)

    def _encode(self, _method: str, body: Json) -> str:
        # Only `reserve` can be denied provisionally.
        return encode_call("reserve", body | {"awaitsPermit": True})
