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
from ._decision import Decision, Json
from ._guard import Guard, Options, Visit, build_denial, validate_client
from .wsgi import addresses_of

__all__ = ["rate_limit"]

View = TypeVar("View", bound=Callable[..., Any])


def rate_limit(client: Client, **options: Unpack[Options[HttpRequest]]) -> Callable[[View], View]:
    """Returns a decorator for sync and async views, which MIDDLEWARE may name too. It sets `request.rate_limit`.

    Django REST framework checks tokens after all middleware. To count its users, put the decorator below @api_view.
    """
    validate_client(client, Client)
    guard = Guard(client, **options)
    for name in guard.async_names():
        setattr(guard, name, async_to_sync(getattr(guard, name)))

    def build_body(request: HttpRequest) -> Json | None:
        call = guard.body(request, *addresses_of(request.META))
        if call:
            # Under ASGI, a middleware around Django has the scope, and not META.
            guard.record_count(call, getattr(request, "scope", request.META))
        return call

    def decorate(view: View) -> View:
        def limited(request: HttpRequest, *args: Any, **kwargs: Any) -> Any:
            if not (call := build_body(request)):
                return view(request, *args, **kwargs)
            if not (decision := record(request, guard.watch(client._guard(call)))):
                return denial(request, decision)
            visit = Visit(client, decision)
            try:
                time.sleep(decision.delay)
                return finish(visit, request, view(request, *args, **kwargs))
            except BaseException:
                visit.end()
                raise

        async def async_limited(request: HttpRequest, *args: Any, **kwargs: Any) -> Any:
            # In a thread, `request.user` may ask the database.
            if not (call := await sync_to_async(build_body)(request)):
                return await view(request, *args, **kwargs)
            if not (decision := record(request, guard.watch(await guard_request(client, call)))):
                return denial(request, decision)
            visit = Visit(client, decision)
            try:
                await asyncio.sleep(decision.delay)
                return finish(visit, request, await view(request, *args, **kwargs))
            except BaseException:
                visit.end_later()
                raise

        return cast(View, wraps(view)(async_limited if iscoroutinefunction(view) else limited))

    vars(decorate).update(sync_capable=True, async_capable=True)
    return decorate


def record(request: HttpRequest, decision: Decision) -> Decision:
    request.rate_limit = unwrapped(request).rate_limit = decision
    return decision


def unwrapped(request: HttpRequest) -> HttpRequest:
    """Django REST framework wraps the request that a middleware has."""
    return getattr(request, "_request", request)


def denial(request: HttpRequest, decision: Decision) -> HttpResponse:
    status, headers, body = build_denial(decision, request.headers.get("accept", ""))
    return HttpResponse(body, status=status, headers=headers)


def finish(visit: Visit, request: HttpRequest, response: HttpResponse) -> HttpResponse:
    for name, value in visit.decision.headers.items():
        response[name] = f"{response[name]}, {value}" if name in response else value
    if visit.decision._held:
        # Django closes the request with the last response. This response may be replaced, or pickled by a cache.
        closers = ExitStack()
        closers.callback(visit.end)
        closers.callback(unwrapped(request).close)
        unwrapped(request).close = closers.close
        visit.end_with(response)
        if getattr(response, "is_async", False):
            response.streaming_content = ending(response.streaming_content, visit)
    return response


async def ending(chunks: AsyncIterator[bytes], visit: Visit) -> AsyncIterator[bytes]:
    """Under ASGI, Django does not close a response that fails, or whose caller has left."""
    try:
        async for chunk in chunks:
            yield chunk
    finally:
        visit.end_later()
