"""Keeps the cores busy during a backlog of events, and says why they are idle."""
