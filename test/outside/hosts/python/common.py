"""The settings and the helpers of the applications in Django, FastAPI and Flask.

../python.test.ts passes the settings as JSON. UP is the URL of ../upstream.ts: a request for UP/gate/ID waits until
the test lets it go on, and one for UP/left/ID tells the test that a caller has left.
"""

import asyncio
import gzip
import json
import os
import time
from urllib.request import Request, urlopen

SETTINGS = json.loads(os.environ["SETTINGS"])
UP = SETTINGS["upstream"]
# How the application mounts the rate limit. None means not at all.
MOUNT = SETTINGS.get("mount")
OPTIONS = {"policy": SETTINGS.get("policy", "rate")}
CLIENT = {"url": SETTINGS["service"], "timeout": 20}

# Long enough that each framework compresses it. Without a time in it, PACKED is the same in each process.
TEXT = "the tide is high\n" * 4000
PACKED = gzip.compress(TEXT.encode(), mtime=0)


def stream(kind, id):
    """Yields the chunks of /stream, /broken and /endless."""
    yield "first\n"
    if kind == "endless":
        try:
            while True:
                time.sleep(0.01)
                yield "line\n"
        finally:
            urlopen(f"{UP}/left/{id}").close()

    urlopen(f"{UP}/gate/{id}").close()
    if kind == "broken":
        raise RuntimeError("broken")
    yield "last\n"


async def async_endless(id):
    """Yields the chunks of /endless under ASGI, and tells the upstream when the caller has left."""

    def report_left():
        urlopen(f"{UP}/left/{id}").close()

    try:
        while True:
            await asyncio.sleep(0.01)
            # Starlette drops a generator at its yield without closing it. Only the garbage collector would end it.
            # So report the caller as gone if no one asks for the next chunk within a second.
            watchdog = asyncio.get_running_loop().call_later(1, report_left)
            yield "line\n"
            watchdog.cancel()
    finally:
        report_left()


def proxy(path, body):
    """Returns the chunks and the headers of the upstream's answer."""
    answer = urlopen(Request(f"{UP}/{path}", body or None))
    headers = {name: answer.headers[name] for name in ("content-type", "content-encoding") if name in answer.headers}
    return iter(answer.read1, b""), headers


def assert_allowed(get):
    """Users of a test client rarely read or close a response. Even so, 10 requests must pass with only 3 permits."""
    statuses = [get("/plain").status_code for _ in range(10)]
    assert statuses == [200] * 10, statuses
