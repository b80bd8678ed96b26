"""What each transactional id of a job may have written, for a process that has not seen it write."""

from tocsin.stream.base.config.query_names import SUBSCRIPTIONS, alert_topic_of, group_of, state_topic_of
from tocsin.stream.base.config.settings import Settings
from tocsin.stream.kafka.markers.stability import Scope

CLIENT_PURPOSES = ("import", "edit", "replay")
"""The ends of the ids with which clients write to the subscriptions topic."""


def scope_of(settings: Settings, query: str) -> Scope:
    """Return the topics and the group of a query's id. The caller adds the offsets."""
    group, state = group_of(settings, query), state_topic_of(settings)
    if query == SUBSCRIPTIONS:
        return Scope(frozenset([state, settings.topics.dead_letters]), group)
    topics = frozenset([*settings.topics.written_topics, state, alert_topic_of(settings)])
    return Scope(topics, group, prefixed=settings.permitted_topics)
