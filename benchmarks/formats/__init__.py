"""What a worker pays for each format of events."""
