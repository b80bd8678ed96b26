"""Alert policies: the state that subscriptions keep between events, and the kernel that updates it."""
