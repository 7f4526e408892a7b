"""The exceptions of the client."""


class TidegateError(Exception):
    """A mistake, such as an unknown policy, a wrong argument or a missing permission. Nothing was allowed."""


class UnavailableError(TidegateError):
    """The service has not answered a call that no policy can decide, such as `usage` or `ping`."""

    received_by: str | None = None
    """The URL of an endpoint that may have received the call, and may still carry it out."""


class OverloadError(UnavailableError):
    """The client could not make a call in time. The request is denied, so that no flood switches a limit off."""

    def __init__(self, message: str = "the client has more calls than it can make in time") -> None:
        super().__init__(message)
