"""Calls confluent-kafka during the handling of an exception, without leaking that exception.

If such a call fails, Python 3.11 makes the handled exception the context of a KafkaError, which never releases it.
Its traceback then keeps the callers' Kafka clients alive, with their threads and connections.
"""

from __future__ import annotations

import sys
import threading
from collections.abc import Callable


def call_without_context(function: Callable[..., object], *arguments: object) -> None:
    """Call the function and wait for it. If necessary, use a new thread, in which no exception is being handled."""
    if sys.version_info >= (3, 12) or sys.exception() is None:
        function(*arguments)
        return
    errors: list[BaseException] = []

    def call() -> None:
        try:
            function(*arguments)
        except BaseException as error:
            errors.append(error)

    thread = threading.Thread(target=call)  # a pool refuses work once the main thread has ended
    thread.start()
    thread.join()
    if errors:
        raise errors.pop()
