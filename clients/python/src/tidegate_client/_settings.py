"""Validates the arguments with which a client is created."""

import re
from typing import get_args

from ._requests import OnFailure

MAX_TIMEOUT_SECONDS = 60

VALID_URL = re.compile(r"https?://[^?#@\s]+")
VALID_TOKEN = re.compile("[!-~]+")
# A variable that no program has expanded. A random token may well contain "${x}".
PLACEHOLDER = re.compile(
    r"""
    ^ \$ ( \{.+\} | \(.+\) | [A-Z\d]+_[A-Z\d_]{3,} ) $    # all of it is ${name}, $(name) or $SOME_NAME
    | ^ \{\{.+\}\} $                                      # all of it is {{name}}
    | \$ [{(] [A-Z][A-Z\d_]{2,} (:[-?].*)? [})]           # it contains ${NAME} or ${NAME:-default}
    """,
    re.VERBOSE,
)


def validate_settings(
    urls: list[str], *, token: str | None, timeout: float, on_service_failure: OnFailure | None, expected_clients: int
) -> None:
    """Raise ValueError for the first argument that is wrong."""
    if not urls or not all(VALID_URL.fullmatch(url) for url in urls):
        raise ValueError('url must be a URL such as "http://127.0.0.1:8080" without a user, or a list of them')
    if token is not None:
        _validate_token(token)
    if not 0 < timeout <= MAX_TIMEOUT_SECONDS:
        raise ValueError(f"timeout must be above 0 and at most {MAX_TIMEOUT_SECONDS} seconds, got {timeout!r}")
    if on_service_failure not in (None, *get_args(OnFailure)):
        raise ValueError(f"on_service_failure must be one of {get_args(OnFailure)}, got {on_service_failure!r}")
    if expected_clients < 1:
        raise ValueError(f"expected_clients must be at least 1, got {expected_clients!r}")


def _validate_token(token: str) -> None:
    if PLACEHOLDER.search(token):
        raise ValueError('token has a placeholder such as ${NAME}; pass the token itself, as in os.environ["NAME"]')
    if not VALID_TOKEN.fullmatch(token):
        raise ValueError("token must be printable ASCII without spaces; check for a trailing newline")
