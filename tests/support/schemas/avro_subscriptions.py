"""Writes subscriptions in Avro, as a user's producer would."""

import msgspec

from tests.support.schemas.avro_records import write_record
from tocsin.schemas.alerts import format_policy
from tocsin.schemas.codecs import avro_schemas
from tocsin.schemas.codecs.wire_expression import encode_expression
from tocsin.schemas.codecs.wire_subscription import as_time
from tocsin.schemas.filters.dots import to_stored_text
from tocsin.schemas.filters.leaf_printer import format_tree
from tocsin.schemas.records import Subscription

SUBSCRIPTION_SCHEMA = avro_schemas.reader_of(avro_schemas.bundled_schema("subscription.avsc"))


def encode_subscription_avro(subscription: Subscription) -> bytes:
    """Encode a subscription with ``subscription.avsc``, without a registry prefix."""
    policy, scope = subscription.alert, subscription.scope
    record = {
        "expression": encode_expression(subscription.expression).decode(),
        "priority": subscription.priority,
        "mode": subscription.mode,
        "threshold": subscription.threshold,
        "not_before": as_time(subscription.not_before),
        "not_after": as_time(subscription.not_after),
        "labels": subscription.labels,
        "topic": subscription.topic,
        "alert": None if policy is None else msgspec.json.encode(format_policy(policy)).decode(),
        "paused": subscription.paused or None,
        "scope": None if scope is None else to_stored_text(format_tree(scope)),
    }
    return write_record(SUBSCRIPTION_SCHEMA, record)
