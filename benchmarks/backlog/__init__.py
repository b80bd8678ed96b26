"""The whole job under a backlog and a steady load, beside a release and Kafka Streams."""
