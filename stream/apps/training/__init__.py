"""Trains the AOT cache of Spark's JVM on a temporary job."""
