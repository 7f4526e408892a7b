"""A Flask application that responds with the id of its process. python.test.ts runs it under `gunicorn --preload`."""

import os

from flask import Flask
from tidegate_client import Client
from tidegate_client.wsgi import RateLimitMiddleware

URL = os.environ["URL"]

client = Client(URL)
app = Flask(__name__)
app.wsgi_app = RateLimitMiddleware(app.wsgi_app, client=client, policy="api")

# Opens a connection before gunicorn forks, so that each worker inherits it.
client.ping()
app.add_url_rule("/", "pid", lambda: str(os.getpid()))
