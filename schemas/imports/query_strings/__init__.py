"""Elasticsearch's queries on several fields: ``query_string``, ``simple_query_string`` and ``multi_match``."""
