"""The application of ../README.md in FastAPI, which ../python.test.ts compares with and without a rate limit.

MOUNT says where the limit is: in an ASGI middleware, in a dependency of all routes, or nowhere. As a program, this file
runs FastAPI's test client.
"""

import asyncio
from contextvars import ContextVar

from common import CLIENT, MOUNT, OPTIONS, PACKED, TEXT, UP, assert_allowed, async_endless, proxy, stream, urlopen
from fastapi import APIRouter, Depends, FastAPI, Request, Response, UploadFile, WebSocket
from fastapi.middleware.cors import CORSMiddleware
from fastapi.middleware.gzip import GZipMiddleware
from fastapi.responses import PlainTextResponse, RedirectResponse, StreamingResponse
from tidegate_client import AsyncClient
from tidegate_client.asgi import RateLimitMiddleware
from tidegate_client.fastapi import DeniedError, rate_limit, send_denial

client = AsyncClient(**CLIENT)
trace = ContextVar("trace")

app = FastAPI(exception_handlers={DeniedError: send_denial})
routes = APIRouter(dependencies=[Depends(rate_limit(client, **OPTIONS))] if MOUNT == "dependency" else [])
if MOUNT == "asgi":
    app.add_middleware(RateLimitMiddleware, client=client, **OPTIONS)


@app.middleware("http")
async def outer_middleware(request, call_next):
    """Runs around the limit. It sets values that /items must still see, ends /timeout, and reports the route."""
    trace.set("t1")
    request.state.user = "ada"
    try:
        async with asyncio.timeout(0.5 if request.url.path.startswith("/timeout") else None):
            response = await call_next(request)
    except TimeoutError:
        return Response(status_code=504)
    response.headers["x-route"] = getattr(request.scope.get("route"), "path", "")
    return response


app.add_middleware(GZipMiddleware)
app.add_middleware(
    CORSMiddleware, allow_origins=["*"], allow_methods=["*"], allow_headers=["*"], expose_headers=["Retry-After"]
)


@routes.api_route("/plain", methods=["GET", "HEAD"], response_class=PlainTextResponse)
def plain(response: Response):
    response.set_cookie("a", "1")
    response.set_cookie("b", "2")
    return "tide"


@routes.get("/items/{id}")
def item(id: int, unit: str, request: Request):
    return [id, unit, request.state.user, trace.get()]


@routes.post("/echo")
def echo(body: dict):
    return body


@routes.post("/upload")
async def upload(file: UploadFile):
    return len(await file.read())


@routes.api_route("/proxy/{path:path}", methods=["GET", "POST"])
async def proxied(path: str, request: Request):
    chunks, headers = await asyncio.to_thread(proxy, path, await request.body())
    return StreamingResponse(chunks, headers=headers)


@routes.get("/timeout/{id}")
async def timeout(id: str):
    await asyncio.to_thread(urlopen, f"{UP}/gate/{id}")


@routes.get("/endless/{id}")
def endless(id):
    return StreamingResponse(async_endless(id))


@routes.get("/{kind}/{id}")
def stream_or_broken(kind, id):
    return StreamingResponse(stream(kind, id))


@routes.get("/empty", status_code=204)
def empty():
    return None


@routes.get("/redirect", status_code=302, response_class=RedirectResponse)
def redirect():
    return "/plain"


@routes.get("/error")
def error():
    return 1 / 0


@routes.get("/long")
def long_text():
    return TEXT


@routes.get("/gzip")
def compressed():
    return Response(PACKED, headers={"content-encoding": "gzip"})


@routes.websocket("/socket")
async def socket(socket: WebSocket):
    await socket.accept()
    async for text in socket.iter_text():
        await socket.send_text(text)


app.include_router(routes)

if __name__ == "__main__":
    from fastapi.testclient import TestClient

    assert_allowed(TestClient(app).get)
