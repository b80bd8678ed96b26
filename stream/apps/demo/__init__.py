"""The demo: matches 2013 flights from New York against subscriptions for travellers, airlines and airports."""
