"""Decisions that the client makes by itself, during an outage or an overload."""
