"""A middleware and a decorator for Django. Their functions receive the request, with its `user`."""

import asyncio
import time
from collections.abc import Callable
from functools import partial, wraps
from typing import Any, Unpack, cast

from asgiref.sync import async_to_sync, iscoroutinefunction, sync_to_async
from django.http import HttpRequest, HttpResponse, HttpResponseBase

from ._client import Client
from ._middleware.allowed_request import AllowedRequest
from ._middleware.denial import build_denial
from ._middleware.django_ninja import prepare_for_ninja, wait_for_response
from ._middleware.django_response import settle_after_response, settle_on_close
from ._middleware.guard import Environ, Guard, validate_client
from ._middleware.options import Options, find_async_options
from ._middleware.origin import Origin
from ._middleware.shared_caches import headers_to_add
from ._requests import Json
from ._results import Decision

__all__ = ["rate_limit"]


def rate_limit[View: Callable[..., Any]](
    client: Client, **options: Unpack[Options[HttpRequest]]
) -> Callable[[View], View]:
    """Return a decorator for sync and async views, which MIDDLEWARE may name too. It sets `request.rate_limit`.

    Django REST framework checks tokens after all middleware. To count its users, put the decorator below @api_view.
    In Django Ninja, put it below the decorator of the route.
    """
    validate_client(client, Client)
    guard: Guard[HttpRequest] = Guard(client, **_without_async(options))

    def decorate(view: View) -> View:
        limited = _limit_async(view, guard) if iscoroutinefunction(view) else _limit_sync(view, guard)
        prepare_for_ninja(wraps(view)(limited))
        return cast(View, limited)

    # Django reads these attributes of a middleware.
    vars(decorate).update(sync_capable=True, async_capable=True)
    return decorate


def _without_async(options: Options[HttpRequest]) -> dict[str, Any]:
    """Make the async functions blocking. All options run in a thread, where `request.user` may query the database."""
    converted: dict[str, Any] = dict(options)
    for name in find_async_options(options):
        converted[name] = async_to_sync(converted[name])
    return converted


def _limit_sync(view: Callable[..., Any], guard: Guard[HttpRequest]) -> Callable[..., Any]:
    """Wrap a view. The request is settled after its response, or at once if the view raises."""

    def limited(request: HttpRequest, *args: Any, **kwargs: Any) -> Any:
        call = _build_call(guard, request)
        if call is None:
            return view(request, *args, **kwargs)

        decision = guard.decide(call, _environ_of(request))
        _expose_decision(request, decision)
        if not decision.allowed:
            return _denial_response(request, decision)

        allowed = AllowedRequest(guard.client, decision)
        try:
            time.sleep(decision.delay)
            return _finish_response(allowed, request, view(request, *args, **kwargs))
        except BaseException:
            allowed.settle()
            raise

    return limited


def _limit_async(view: Callable[..., Any], guard: Guard[HttpRequest]) -> Callable[..., Any]:
    """Like _limit_sync(), but never block the event loop."""

    async def limited(request: HttpRequest, *args: Any, **kwargs: Any) -> Any:
        call = await sync_to_async(_build_call)(guard, request)
        if call is None:
            return await view(request, *args, **kwargs)

        decision = await guard.decide_async(call, _environ_of(request))
        _expose_decision(request, decision)
        if not decision.allowed:
            return _denial_response(request, decision)

        allowed = AllowedRequest(guard.client, decision)
        try:
            await asyncio.sleep(decision.delay)
            return _finish_response(allowed, request, await view(request, *args, **kwargs))
        except asyncio.CancelledError:
            await _settle_after_thread(allowed)
            raise
        except BaseException:
            allowed.settle_later()
            raise

    return limited


async def _settle_after_thread(allowed: AllowedRequest) -> None:
    """If the client disconnects, Django cancels the middleware, but a sync view runs on and must keep its permit."""
    try:
        if allowed.needs_settlement:
            # All sync code of a request shares one thread, so this call waits for the view.
            await sync_to_async(lambda: None)()
    finally:
        allowed.settle_later()


def _build_call(guard: Guard[HttpRequest], request: HttpRequest) -> Json | None:
    return guard.build_call(request, Origin.from_environ(request.META))


def _environ_of(request: HttpRequest) -> Environ:
    # Under ASGI, a middleware around Django has the scope, and not META.
    environ: Environ = getattr(request, "scope", request.META)
    return environ


def _expose_decision(request: HttpRequest, decision: Decision) -> None:
    request.rate_limit = decision
    _unwrap(request).rate_limit = decision


def _denial_response(request: HttpRequest, decision: Decision) -> HttpResponse:
    denial = build_denial(decision, request.headers.get("accept", ""))
    return HttpResponse(denial.body, status=denial.status, headers=denial.headers)


def _finish_response(allowed: AllowedRequest, request: HttpRequest, response: Any) -> Any:
    """Add the rate-limit headers, and leave the settlement to the end of the response."""
    if not isinstance(response, HttpResponseBase):
        settle_on_close(allowed, _unwrap(request))
        wait_for_response(request, partial(_finish_response, allowed, request))
        return response

    for name, value in headers_to_add(allowed.decision, response.items()).items():
        response[name] = f"{response[name]}, {value}" if name in response else value
    settle_after_response(allowed, _unwrap(request), response)
    return response


def _unwrap(request: HttpRequest) -> HttpRequest:
    """Return Django's request, which Django REST framework wraps in one of its own."""
    return getattr(request, "_request", request)
