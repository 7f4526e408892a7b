"""A middleware and a decorator for Django. Their functions receive the request, with its `user`."""

import asyncio
import time
from collections.abc import AsyncIterator, Callable
from contextlib import ExitStack
from functools import wraps
from typing import Any, TypeVar, Unpack, cast

from asgiref.sync import async_to_sync, iscoroutinefunction, sync_to_async
from django.http import HttpRequest, HttpResponse

from ._async_client import guard_request
from ._client import Client
from ._middleware.allowed_request import AllowedRequest
from ._middleware.denial import build_denial
from ._middleware.guard import Guard, Options, validate_client
from ._requests import Json
from ._results import Decision
from .wsgi import origin_of

__all__ = ["rate_limit"]

View = TypeVar("View", bound=Callable[..., Any])


def rate_limit(client: Client, **options: Unpack[Options[HttpRequest]]) -> Callable[[View], View]:
    """Return a decorator for sync and async views, which MIDDLEWARE may name too. It sets `request.rate_limit`.

    Django REST framework checks tokens after all middleware. To count its users, put the decorator below @api_view.
    """
    validate_client(client, Client)
    guard = Guard(client, **options)
    # The options always run in a thread, where `request.user` may query the database.
    for name in guard.async_options():
        setattr(guard, name, async_to_sync(getattr(guard, name)))

    def decorate(view: View) -> View:
        limited = _limit_async(view, guard) if iscoroutinefunction(view) else _limit_sync(view, guard)
        return cast(View, wraps(view)(limited))

    # Django reads these attributes of a middleware.
    vars(decorate).update(sync_capable=True, async_capable=True)
    return decorate


def _limit_sync(view: Callable[..., Any], guard: Guard[HttpRequest]) -> Callable[..., Any]:
    def limited(request: HttpRequest, *args: Any, **kwargs: Any) -> Any:
        call = _build_call(guard, request)
        if call is None:
            return view(request, *args, **kwargs)

        decision = guard.client._core.guard(call)
        _record_decision(guard, request, decision)
        if not decision.allowed:
            return _denial_response(request, decision)

        allowed = AllowedRequest(guard.client, decision)
        try:
            time.sleep(decision.delay)
            return _tie_to_response(allowed, request, view(request, *args, **kwargs))
        except BaseException:
            allowed.settle()
            raise

    return limited


def _limit_async(view: Callable[..., Any], guard: Guard[HttpRequest]) -> Callable[..., Any]:
    async def limited(request: HttpRequest, *args: Any, **kwargs: Any) -> Any:
        call = await sync_to_async(_build_call)(guard, request)
        if call is None:
            return await view(request, *args, **kwargs)

        decision = await guard_request(guard.client._core, call)
        _record_decision(guard, request, decision)
        if not decision.allowed:
            return _denial_response(request, decision)

        allowed = AllowedRequest(guard.client, decision)
        try:
            await asyncio.sleep(decision.delay)
            return _tie_to_response(allowed, request, await view(request, *args, **kwargs))
        except BaseException:
            allowed.settle_later()
            raise

    return limited


def _build_call(guard: Guard[HttpRequest], request: HttpRequest) -> Json | None:
    call = guard.build_call(request, origin_of(request.META))
    if call is not None:
        # Under ASGI, a middleware around Django has the scope, and not META.
        guard.record_call(call, getattr(request, "scope", request.META))
    return call


def _record_decision(guard: Guard[HttpRequest], request: HttpRequest, decision: Decision) -> None:
    guard.warn_if_proxy_denied(decision)
    request.rate_limit = decision
    _unwrap(request).rate_limit = decision


def _denial_response(request: HttpRequest, decision: Decision) -> HttpResponse:
    denial = build_denial(decision, request.headers.get("accept", ""))
    return HttpResponse(denial.body, status=denial.status, headers=denial.headers)


def _tie_to_response(allowed: AllowedRequest, request: HttpRequest, response: HttpResponse) -> HttpResponse:
    """Add the rate-limit headers, and settle when the response has ended."""
    for name, value in allowed.decision.headers.items():
        response[name] = f"{response[name]}, {value}" if name in response else value
    if not allowed.needs_settlement:
        return response

    # This response may be replaced, or pickled by a cache. So hook into the request, which Django closes with the
    # response that it finally sends.
    django_request = _unwrap(request)
    closers = ExitStack()
    closers.callback(allowed.settle)
    closers.callback(django_request.close)
    django_request.close = closers.close

    allowed.settle_when_collected(response)
    if getattr(response, "is_async", False):
        response.streaming_content = _settle_after(response.streaming_content, allowed)
    return response


async def _settle_after(chunks: AsyncIterator[bytes], allowed: AllowedRequest) -> AsyncIterator[bytes]:
    """Under ASGI, Django does not close a streaming response that fails, or whose caller has left."""
    try:
        async for chunk in chunks:
            yield chunk
    finally:
        allowed.settle_later()


def _unwrap(request: HttpRequest) -> HttpRequest:
    """Return Django's request, which Django REST framework wraps in one of its own."""
    return getattr(request, "_request", request)
