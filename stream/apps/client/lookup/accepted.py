"""Finds the accepted versions of the subscriptions that a check has rejected."""

from contextlib import suppress
from functools import cached_property

from tocsin.schemas.errors import TocsinError
from tocsin.schemas.records import Subscription
from tocsin.schemas.values import to_utf8
from tocsin.stream.apps.client.connection import Connection
from tocsin.stream.apps.client.lookup.catalog import Catalog, Get
from tocsin.stream.base.common import deadline
from tocsin.stream.kafka.acls import check_topic_acl

CONNECT_SECONDS = 3.0
"""How long brokers that are away can delay the error of a check."""


class AcceptedLookup:
    """A `tocsin.schemas.codecs.repeats.FindAccepted` for one call of a client. Only its first use asks the brokers.

    It finds nothing if the client cannot read the state, so that the caller reports the error of its check.
    """

    def __init__(self, connection: Connection, catalog: Catalog) -> None:
        self._connection = connection
        self._catalog = catalog

    def __call__(self, id_: str) -> Subscription | None:
        """Return the accepted version of an id."""
        with suppress(TocsinError):
            return None if self._get is None else self._get(to_utf8(id_))
        return None

    @cached_property
    def _get(self) -> Get | None:
        connection = self._connection
        topic = connection.settings.topics.subscriptions
        with suppress(TocsinError):
            with deadline.within(CONNECT_SECONDS):
                if not connection.has_topic(topic):
                    return None
                check_topic_acl(connection.settings, connection.metadata(), topic, "Read")  # spares a writer a timeout
            return self._catalog.getter()
        return None
