"""The errors of OpenAI's client, as an adaptive limit gets them. The argument is the folder of that client."""

import os
import socket
import sys
import threading
from contextlib import suppress
from http.server import BaseHTTPRequestHandler, HTTPServer
from unittest import mock

sys.path.insert(0, sys.argv[1])

from openai import OpenAI
from tidegate_client import Client


class Provider(BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_error(int(self.path.split("/")[1]))


server, silent = HTTPServer(("127.0.0.1", 0), Provider), socket.create_server(("127.0.0.1", 0))
threading.Thread(target=server.serve_forever, daemon=True).start()
client = Client(os.environ["URL"], timeout=20)


def outcome(work):
    remote = client._own.remote
    with mock.patch.object(remote, "call", wraps=remote.call) as call, suppress(Exception):
        with client.reserve("jobs", "overload"):
            work()
    return call.call_args.args[1]["outcome"]


def wrapped(work):
    try:
        work()
    except Exception as error:
        raise RuntimeError from error


for address, timeout, expected in (
    (f"{silent.getsockname()[1]}", 0.05, "overload"),
    (f"{server.server_port}/529", 20, "overload"),
    (f"{server.server_port}/400", 20, "other"),
):
    ask = OpenAI(base_url=f"http://127.0.0.1:{address}", api_key="none", timeout=timeout, max_retries=0).models.list
    assert (seen := [outcome(ask), outcome(lambda: wrapped(ask))]) == [expected] * 2, (address, seen)
