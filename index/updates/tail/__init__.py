"""The tail of a `tocsin.Matcher`: its subscriptions that are in effect, but not indexed yet. See `README.md`."""
