"""The JSON of POST /v1/batch. A request has a list of calls, and its response has an answer for each."""

import json
from http import HTTPStatus

from .._catalog import Catalog
from .._errors import TidegateError, UnavailableError
from .._requests import Json
from .connections import NotSentError

MAX_BYTES = 500_000

REJECTIONS = ("urn:problem-type:tidegate:overloaded", "urn:problem-type:tidegate:stopping")
"""With these problems, the service has rejected a batch before it took any units."""

# The service would reject the whole batch for an infinite number, and that would open the circuit.
_to_json = json.JSONEncoder(allow_nan=False, separators=(",", ":")).encode


class UnauthorizedError(NotSentError):
    """The endpoint has rejected the credentials, and so has carried out no call."""


def encode_call(method: str, body: Json) -> str:
    """Return the JSON of one call, or raise TidegateError if the service could not accept it."""
    try:
        encoded = _to_json({"method": method, "body": body})
    except (TypeError, ValueError) as error:
        raise TidegateError(f"a call must have only plain values and finite numbers: {error}") from None
    if len(encoded) > MAX_BYTES:
        raise TidegateError(f"a call must have at most {MAX_BYTES} bytes in JSON, got {len(encoded)}")
    return encoded


def encode_batch(calls: list[str], timeout: float, catalog: Catalog | None) -> str:
    """Return the request for encoded calls. The response will have a catalog unless this one is current."""
    version = _to_json(catalog["version"] if catalog else "")
    timeout_ms = round(timeout * 1000)
    return f'{{"ready":true,"timeoutMs":{timeout_ms},"catalogVersion":{version},"calls":[{",".join(calls)}]}}'


def decode_response(status: int, body: bytes, call_count: int) -> Json:
    """Return a response that has an answer for each call. Otherwise raise NotSentError or ValueError."""
    response: Json = json.loads(body.decode()) if body.startswith(b"{") else {}

    answers = response.get("answers")
    if status == HTTPStatus.OK and isinstance(answers, list) and len(answers) == call_count:
        return response

    message = f"HTTP {status}: {response.get('detail', 'the response is not from Tidegate')}"
    if status == HTTPStatus.UNAUTHORIZED:
        raise UnauthorizedError(message)
    if response.get("type") in REJECTIONS:
        raise NotSentError(message)
    raise ValueError(message)


def raise_for_problem(answer: Json) -> None:
    """Raise the error of an answer that has a problem instead of a result."""
    problem = answer.get("problem")
    if not problem:
        return
    if problem["status"] >= HTTPStatus.INTERNAL_SERVER_ERROR:
        raise UnavailableError(problem["detail"])
    raise TidegateError(problem["detail"])
