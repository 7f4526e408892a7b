"""Releases the permits of a request when its Django response has ended.

Django has no hook that runs for every end of a response, so this module watches for each of them. The first one
settles the request, and the others then do nothing.
"""

from collections.abc import AsyncIterator
from contextlib import ExitStack

from django.http import HttpRequest, HttpResponse

from .allowed_request import AllowedRequest


def settle_after_response(allowed: AllowedRequest, request: HttpRequest, response: HttpResponse) -> None:
    """Settle when the response is closed, when its stream ends, or at the latest when it is garbage collected."""
    if not allowed.needs_settlement:
        return

    settle_on_close(allowed, request)
    allowed.settle_when_collected(response)
    if getattr(response, "is_async", False):
        response.streaming_content = _settle_after_stream(allowed, response.streaming_content)


def settle_on_close(allowed: AllowedRequest, request: HttpRequest) -> None:
    """Settle when Django closes the request."""
    if not allowed.needs_settlement:
        return

    # The view's response may be replaced, or pickled by a cache. So hook into the request, which Django closes with
    # the response that it finally sends. The stack runs in reverse, and settles even if closing fails.
    closers = ExitStack()
    closers.callback(allowed.settle)
    closers.callback(request.close)
    request.close = closers.close


async def _settle_after_stream(allowed: AllowedRequest, chunks: AsyncIterator[bytes]) -> AsyncIterator[bytes]:
    # Under ASGI, Django does not close a streaming response that fails, or whose caller has left.
    try:
        async for chunk in chunks:
            yield chunk
    finally:
        allowed.settle_later()
