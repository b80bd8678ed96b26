"""Turns the items of an RSS or Atom document into events. Nothing is fetched from the network or from other files."""

from tocsin.stream.apps.cli.support.feeds.reader import read_feed, starts_feed

__all__ = ["read_feed", "starts_feed"]
