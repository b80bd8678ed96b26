"""The alert stage: the log of matches with policies, the driver's writes to it, and the thread that applies it."""
