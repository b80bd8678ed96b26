"""The names of the failpoints of the commit protocol."""

PLACES = (
    "subscriptions.recorded",
    "subscriptions.published",
    "subscriptions.produced",
    "subscriptions.offsets-sent",
    "subscriptions.committed",
    "events.pinned",
    "events.produced",
    "events.offsets-sent",
    "events.committed",
)
"""The failpoints of each query, in protocol order."""

TASK_PLACES = ("task.initialized", "task.produced", "task.offsets-sent", "task.committed")
"""The failpoints of a task that commits, in protocol order."""

ALERT_PLACES = (
    "alerts.changed",
    "alerts.unmarked",
    "alerts.produced",
    "alerts.offsets-sent",
    "alerts.committed",
    "alerts.snapshot",
)
"""The failpoints of a job with alert policies, in protocol order."""
