"""Keeps transactions exact on brokers that drop their markers (KAFKA-20734, in Kafka 4.3 and 4.4).

Such a coordinator skips the marker for a partition without a leader, and calls the transaction complete. The records
stay open, and the next marker of the same transactional id decides about them too.

The rule against that: an id is neither initialised nor used until its last transaction is *settled*, which means that
all of its markers are written. So open records of an id always belong to the transaction that the coordinator knows.
``docs/protocol.md`` has the steps. The package can be deleted once no supported broker has the fault.
"""
