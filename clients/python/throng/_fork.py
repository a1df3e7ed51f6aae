"""Fork safety: a child process must neither use nor free its parent's native objects."""

import os
import sys
import threading
from collections.abc import Callable
from concurrent.futures import Future, wait
from typing import Any, NoReturn
from weakref import WeakSet

from . import _native
from ._errors import Error

#: The native objects that this process has created.
_objects: WeakSet[Any] = WeakSet()

#: The blocking calls in progress, for which a fork waits.
_calls: set[Future[None]] = set()

#: Holds the pause of the library during a fork, for the thread that forks.
_forking = threading.local()


def owned(native: Any) -> Any:
    """Registers a native object, so that a child process can disown it."""
    _objects.add(native)
    return native


def is_owned(native: Any) -> bool:
    """Whether this process has created the object, rather than inherited it."""
    return native in _objects


def in_thread(call: Callable[[], None]) -> Future[None]:
    """Runs a blocking call of the library on a thread. It cannot be cancelled."""
    future: Future[None] = Future()
    future.set_running_or_notify_cancel()

    def run() -> None:
        try:
            call()
        except Exception as error:
            future.set_exception(error)
        else:
            future.set_result(None)
        finally:
            _calls.discard(future)

    _calls.add(future)
    try:
        threading.Thread(target=run, name="throng-call").start()
    except RuntimeError:
        # An `atexit` function cannot start threads.
        run()
    return future


def _refuse_inherited() -> NoReturn:
    raise Error("this client belongs to the parent process: create a new Client after the fork", "closed")


def _before_fork() -> None:
    wait(_calls.copy())
    _forking.paused = owned(_native.pause_for_fork())


def _after_fork_in_parent() -> None:
    _forking.paused.resume()


def _after_fork_in_child() -> None:
    """Disowns the parent's objects: using or freeing one would wait for threads that the child does not have.

    This relies on the internals of the bindings, whose generator is pinned in `pyproject.toml`.
    """
    for native in list(_objects):
        native._handle = None
        native._uniffi_clone_handle = _refuse_inherited
    _objects.clear()
    # Another thread may have held one of these locks.
    bindings = sys.modules[_native.Client.__module__]
    for handles in (bindings._UniffiContinuationHandleMap, bindings._UniffiFfiConverterTypeTokens._handle_map):
        handles._lock = threading.Lock()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(before=_before_fork, after_in_parent=_after_fork_in_parent, after_in_child=_after_fork_in_child)
