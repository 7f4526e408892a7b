"""The application of ../README.md in Django, which ../python.test.ts compares with and without a rate limit.

MOUNT says where the limit is: in a Django middleware, in a decorator of each view, around the WSGI or ASGI application,
or nowhere. The views are async under uvicorn, and else sync. As a program, this file runs Django's test clients.
"""

import json

import django
from asgiref.sync import async_to_sync, iscoroutinefunction, markcoroutinefunction, sync_to_async
from common import CLIENT, MOUNT, OPTIONS, PACKED, SETTINGS, TEXT, assert_allowed, async_endless, proxy, stream
from django.conf import settings
from django.core.asgi import get_asgi_application
from django.core.wsgi import get_wsgi_application
from django.db import connection
from django.http import HttpResponse, JsonResponse, StreamingHttpResponse
from django.middleware.gzip import GZipMiddleware
from django.shortcuts import redirect
from django.urls import path
from django.utils.decorators import sync_and_async_middleware
from tidegate_client import AsyncClient, Client, asgi, wsgi
from tidegate_client.django import rate_limit

IS_ASYNC = SETTINGS["server"] == "uvicorn"
settings.configure(
    SECRET_KEY="test",
    ALLOWED_HOSTS=["*"],
    ROOT_URLCONF=__name__,
    DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"}},
    INSTALLED_APPS=["django.contrib.auth", "django.contrib.contenttypes"],
    SESSION_ENGINE="django.contrib.sessions.backends.signed_cookies",
    CORS_ALLOW_ALL_ORIGINS=True,
    CORS_EXPOSE_HEADERS=["Retry-After"],
    MIDDLEWARE=[
        "corsheaders.middleware.CorsMiddleware",
        "django.middleware.gzip.GZipMiddleware",
        "django.contrib.sessions.middleware.SessionMiddleware",
        "django.contrib.auth.middleware.AuthenticationMiddleware",
        f"{__name__}.read_user",
        *([f"{__name__}.limit"] if MOUNT == "middleware" else []),
    ],
)
django.setup()
# Otherwise the length of a compressed response is random.
GZipMiddleware.max_random_bytes = None


def ask_database():
    return connection.cursor().execute("SELECT 7").fetchone()[0]


@sync_and_async_middleware
def read_user(get_response):
    """The key of the limit reads the session, which adds `Vary: Cookie`. This adds it to the plain application too."""

    def read(request):
        str(request.user)
        return get_response(request)

    return markcoroutinefunction(read) if iscoroutinefunction(get_response) else read


# The key reads the user and the database, which Django forbids in async code. The limit must cope with that.
limit = rate_limit(Client(**CLIENT), key=lambda request: f"{request.user} {ask_database()}", **OPTIONS)


def plain(request):
    response = HttpResponse(f"{request.user} {ask_database()}")
    response.set_cookie("a", "1")
    response.set_cookie("b", "2")
    return response


def echo(request):
    try:
        return JsonResponse(json.loads(request.body))
    except ValueError:
        return HttpResponse(status=400)


def streamed(chunks, headers=None):
    """Streams a blocking iterator. Under ASGI, each chunk is fetched in a thread."""

    async def async_chunks():
        while chunk := await sync_to_async(next)(chunks, None):
            yield chunk

    return StreamingHttpResponse(async_chunks() if IS_ASYNC else chunks, headers=headers)


def mounted(view):
    """Returns the view as the settings want it: sync or async, with the decorator or without."""

    async def async_view(request, **parameters):
        return await sync_to_async(view)(request, **parameters)

    chosen_view = async_view if IS_ASYNC else view
    return limit(chosen_view) if MOUNT == "decorator" else chosen_view


VIEWS = {
    "plain": plain,
    "items/<int:id>": lambda request, id: HttpResponse(f"{id} {request.GET['unit']} {request.resolver_match.route}"),
    "empty": lambda _: HttpResponse(status=204),
    "redirect": lambda _: redirect("/plain"),
    "error": lambda _: 1 / 0,
    "echo": echo,
    "upload": lambda request: HttpResponse(str(request.FILES["file"].size)),
    "long": lambda _: HttpResponse(TEXT),
    "gzip": lambda _: HttpResponse(PACKED, headers={"Content-Encoding": "gzip"}),
    "proxy/<path:rest>": lambda request, rest: streamed(*proxy(rest, request.body)),
    "endless/<id>": lambda _, id: StreamingHttpResponse(async_endless(id) if IS_ASYNC else stream("endless", id)),
    # /stream and /broken.
    "<kind>/<id>": lambda _, kind, id: streamed(stream(kind, id)),
}
urlpatterns = [path(route, mounted(view)) for route, view in VIEWS.items()]

app = get_asgi_application() if IS_ASYNC else get_wsgi_application()
if MOUNT == "wsgi":
    app = wsgi.RateLimitMiddleware(app, client=Client(**CLIENT), **OPTIONS)
if MOUNT == "asgi":
    app = asgi.RateLimitMiddleware(app, client=AsyncClient(**CLIENT), **OPTIONS)

if __name__ == "__main__":
    from django import test

    async def fetch(url):
        return await test.AsyncClient().get(url)

    assert_allowed(test.Client().get)
    assert_allowed(async_to_sync(fetch))
