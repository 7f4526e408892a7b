# Redis fails, and two seconds later a replica takes over that lacks the last half second of writes. Shows how many
# requests are allowed a second time.
name: a Redis that fails over and loses half a second of writes
duration: 1m
nodes: { count: 5 }
traffic:
  # Fifty users at 10 requests per second each: they reach their limit of 300 per minute after 30 seconds.
  - { name: users, rate: 500, keys: { count: 50 } }
configurations:
  "central, deny":
    limits: &limits
      - { algorithm: fixed-window, limit: 300, window: 1m }
    coordination: central
    onStoreFailure: deny
  "central, local":
    limits: *limits
    coordination: central
    onStoreFailure: local
  "hybrid, deny":
    limits: *limits
    coordination: hybrid
    onStoreFailure: deny
faults:
  - { fault: store-hangs, at: 20s, for: 2s, loses: 500ms }
