"""Sending calls to the service: queueing, timeouts, failover and HTTP."""
