"""Turns the items of an RSS or Atom document into events. Nothing is fetched from the network or from other files."""
