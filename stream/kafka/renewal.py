"""Tells long-lived clients when to replace themselves. librdkafka reads certificates and passwords only once."""

from __future__ import annotations

import time
from contextlib import suppress
from pathlib import Path

from tocsin.schemas.errors import TocsinError
from tocsin.stream.base.config.secrets import resolve_table
from tocsin.stream.base.config.settings import Settings
from tocsin.stream.kafka import clients
from tocsin.stream.kafka.logins import login_of

CHECK_SECONDS = 1.0

TRIAL_SECONDS = 5.0
PAUSE_SECONDS = 5.0
"""The time for trying new credentials, and the pause after it. Each try can cost an OAuth token."""

FILES = ("ssl.certificate.location", "ssl.key.location", "ssl.keystore.location", "ssl.ca.location")


class CredentialWatch:
    """Starts a generation of clients if the credentials have changed or a login has failed. Thread-safe.

    A new client must first log in. So a renewal that is faulty or half written leaves working clients alone.
    """

    def __init__(self, settings: Settings) -> None:
        self._settings = settings
        self._login = login_of(settings)

    def generation(self) -> int:
        """Return the present generation. A client of an earlier one must be replaced."""
        login = self._login
        if time.monotonic() >= login.check_at and login.lock.acquire(blocking=False):
            pause = PAUSE_SECONDS
            try:
                with suppress(TocsinError):  # the present clients stay, and a failed login is recorded
                    pause = PAUSE_SECONDS if self._renew_if_due() else CHECK_SECONDS
            finally:
                login.check_at = time.monotonic() + pause
                login.lock.release()
        return login.generation

    def _renew_if_due(self) -> bool:
        login, fingerprint = self._login, self._read_fingerprint()
        login.fingerprint = login.fingerprint or fingerprint
        if is_due := bool(login.failure) or fingerprint != login.fingerprint:
            clients.connect(self._settings, TRIAL_SECONDS)
            login.renew(fingerprint)
        return is_due

    def _read_fingerprint(self) -> object:
        client, contents = resolve_table("kafka.client", self._settings.kafka.client), []
        for name in FILES:
            with suppress(KeyError, OSError):  # the CA can also be a folder, or the word "probe"
                contents.append(Path(client[name]).read_bytes())
        return hash((*client.values(), *contents))
