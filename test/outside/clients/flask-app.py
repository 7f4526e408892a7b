"""Under `gunicorn --preload`, it has a connection at the fork."""

import os

URL = os.environ["URL"]

from flask import Flask
from tidegate_client import Client
from tidegate_client.wsgi import RateLimitMiddleware

client = Client(URL)
app = Flask(__name__)
app.wsgi_app = RateLimitMiddleware(app.wsgi_app, client=client, policy="api")

client.ping()
app.add_url_rule("/", "pid", lambda: str(os.getpid()))
