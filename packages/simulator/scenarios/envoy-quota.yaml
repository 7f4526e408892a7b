# Envoys share one limit through the quota service. Their load is uneven: the n-th has an n-th of the first one's. After
# a minute the busiest Envoy stops, and a node dies.
name: 1, 5 and 50 Envoys share one limit without a call per request
duration: 105s
nodes: { count: 3 }
traffic:
  - { name: requests, rate: 1500, keys: [all] }
configurations:
  "1 Envoy":
    limits: &limits
      - { algorithm: token-bucket, capacity: 1000, refill: 1000/s }
    envoys: { count: 1 }
  "5 Envoys":
    limits: *limits
    envoys: { count: 5, distribution: zipf, stops: 60s }
  "50 Envoys":
    limits: *limits
    envoys: { count: 50, distribution: zipf, stops: 60s }
faults:
  - { fault: crash, at: 60s, for: 45s, nodes: [1] }
