"""Calls a Tidegate service. The modules asgi, wsgi and fastapi limit the requests of an application."""

from ._client import AsyncClient, Client
from ._decision import Cost, Decision, TidegateError, UnavailableError

__all__ = ["AsyncClient", "Client", "Cost", "Decision", "TidegateError", "UnavailableError"]
