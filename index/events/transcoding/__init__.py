"""Rewrites binary records in compiled code: Protobuf as Avro, and Avro as JSON. ``README.md`` describes both."""
