"""Calls a Tidegate service. The other modules limit the requests of an application."""

from ._async_client import AsyncClient
from ._client import Client
from ._decision import (
    CheckRequest,
    Cost,
    Crossing,
    Decision,
    LimitStatus,
    LimitUsage,
    Settlement,
    TidegateError,
    UnavailableError,
    Usage,
)

__all__ = [
    "AsyncClient",
    "CheckRequest",
    "Client",
    "Cost",
    "Crossing",
    "Decision",
    "LimitStatus",
    "LimitUsage",
    "Settlement",
    "TidegateError",
    "UnavailableError",
    "Usage",
]
