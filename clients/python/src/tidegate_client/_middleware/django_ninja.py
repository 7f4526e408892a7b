"""Django Ninja's views return data, of which Ninja makes the response later. Headers must wait for that response."""

import sys
from collections.abc import Callable
from functools import wraps
from typing import Any

from asgiref.sync import iscoroutinefunction
from django.http import HttpRequest, HttpResponse

type Finish = Callable[[HttpResponse], object]

WAITING = "_tidegate_waiting"
"""The attribute of a request that lists the functions which wait for its response."""


def prepare_for_ninja(view: Callable[..., Any]) -> None:
    """Have Ninja pass us the response, if it makes an operation of this view. Other views only get an attribute."""
    if hasattr(view, "_ninja_operation"):
        raise TypeError("write the rate limit's decorator below that of Django Ninja's route, or it never runs")

    # We do not import it, because the build tool Ninja has a module of the same name.
    decorators = sys.modules.get("ninja.decorators")
    if decorators is not None:
        decorators.decorate_view(_finishing)(view)


def wait_for_response(request: HttpRequest, finish: Finish) -> None:
    """Call `finish` once Ninja has made the response."""
    vars(request).setdefault(WAITING, []).append(finish)


def _finishing(run: Callable[..., Any]) -> Callable[..., Any]:
    def run_sync(request: HttpRequest, **kwargs: Any) -> HttpResponse:
        return _finish(request, run(request, **kwargs))

    async def run_async(request: HttpRequest, **kwargs: Any) -> HttpResponse:
        return _finish(request, await run(request, **kwargs))

    return wraps(run)(run_async if iscoroutinefunction(run) else run_sync)


def _finish(request: HttpRequest, response: HttpResponse) -> HttpResponse:
    for finish in vars(request).pop(WAITING, []):
        finish(response)
    return response
