# Two regions, 40 ms apart, that lose their connection for 15 seconds. Redis is in the first region, so that every call
# from the second crosses the ocean. Compares this with gossip, and with limits that are split between the regions.
name: two regions cut apart
duration: 45s
nodes: { regions: { eu: 3, us: 2 } }
network:
  betweenRegions: { latencyMs: 40, jitterMs: 2 }
traffic:
  # Forty users at 100 requests per second each, twice their limit, in both regions.
  - { name: users, rate: 4000, keys: { count: 40 } }
configurations:
  "central":
    limits: &limits
      - { algorithm: token-bucket, capacity: 50, refill: 50/s }
    coordination: central
    timeout: 250ms
    onStoreFailure: share
  "hybrid":
    limits: *limits
    coordination: hybrid
    timeout: 250ms
    onStoreFailure: share
  "gossip":
    limits: *limits
    coordination: gossip
    gossip: { interval: 100ms, regionInterval: 500ms }
  "gossip, by weight":
    limits: *limits
    coordination: gossip
    regions: { eu: 3, us: 2 }
    gossip: { interval: 100ms, regionInterval: 500ms }
faults:
  - { fault: partition, at: 15s, for: 15s, sides: [eu, us], store: 1 }
