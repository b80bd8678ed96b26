"""The cost of loading and changing subscriptions in `tocsin.Matcher`."""
