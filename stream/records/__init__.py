"""The formats of Kafka records: events, subscriptions, notifications, state entries and the alert log."""
