"""The application of ../README.md in Flask. As a program, it runs the test client."""

from common import CLIENT, MOUNT, OPTIONS, PACKED, assert_allowed, proxy, stream
from flask import Flask, Response, g, redirect, request, send_file, stream_with_context
from flask_cors import CORS
from tidegate_client import Client
from tidegate_client.flask import limit_requests
from tidegate_client.wsgi import RateLimitMiddleware

app = Flask(__name__)
CORS(app, expose_headers=["Retry-After"])
if MOUNT == "wsgi":
    app.wsgi_app = RateLimitMiddleware(app.wsgi_app, client=Client(**CLIENT), **OPTIONS)
if MOUNT == "hook":
    limit_requests(app, Client(**CLIENT), **OPTIONS)
app.before_request(lambda: setattr(g, "user", "ada"))

for rule, view in {
    "/plain": lambda: ("tide", [("Set-Cookie", "a=1"), ("Set-Cookie", "b=2")]),
    "/items/<int:id>": lambda id: [id, request.args["unit"], g.user, request.url_rule.rule],
    "/empty": lambda: ("", 204),
    "/redirect": lambda: redirect("/plain"),
    "/error": lambda: 1 / 0,
    "/echo": lambda: request.json,
    "/upload": lambda: [len(request.files["file"].read())],
    "/long": lambda: send_file(__file__),
    "/gzip": lambda: (PACKED, {"Content-Encoding": "gzip"}),
    "/proxy/<path:path>": lambda path: proxy(path, request.get_data()),
    "/<kind>/<id>": lambda kind, id: Response(stream_with_context(stream(kind, id))),
}.items():
    app.add_url_rule(rule, rule, view, methods=["GET", "POST"])

if __name__ == "__main__":
    assert_allowed(app.test_client().get)
