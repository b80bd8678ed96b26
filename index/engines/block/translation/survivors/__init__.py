"""Tests the guards for an event, and lists the members of evaluators that survive them."""
