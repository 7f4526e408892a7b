"""The state of a client. A forked child gets a new one, since it must not use its parent's connections and locks."""

import os
from collections.abc import Callable, Iterable
from typing import NamedTuple

from ._aio.async_core import AsyncCore
from ._core import Core
from ._log import log


class _ProcessState(NamedTuple):
    core: Core
    async_core: AsyncCore


class Runtime:
    """Creates the cores of a process at its first call, and thus after a fork and after gevent's patches."""

    def __init__(self, urls: Iterable[str], create_core: Callable[[], Core]) -> None:
        self.urls = frozenset(url.rstrip("/") for url in urls)
        self._create_core = create_core
        self._states_by_pid: dict[int, _ProcessState] = {}
        self._logged_warnings: set[str] = set()

    @property
    def core(self) -> Core:
        """The blocking operations in the current process."""
        return self._current_state().core

    @property
    def async_core(self) -> AsyncCore:
        """The operations for asyncio in the current process."""
        return self._current_state().async_core

    def warn_once(self, message: str) -> None:
        """Log a warning, unless this client has logged it before."""
        if message not in self._logged_warnings:
            self._logged_warnings.add(message)
            log.warning(message)

    def _current_state(self) -> _ProcessState:
        pid = os.getpid()
        if pid not in self._states_by_pid:
            core = self._create_core()
            # With its parent's policies, a child can decide even if it starts during an outage.
            if ancestors := list(self._states_by_pid.values()):
                core.remote.catalog = ancestors[-1].core.remote.catalog
            # If two threads get here at once, both use the state of the first.
            self._states_by_pid.setdefault(pid, _ProcessState(core, AsyncCore(core)))
        return self._states_by_pid[pid]
