# Redis is killed for 10 seconds and comes back empty. Compares the settings of onStoreFailure by the requests that they
# allow, and by their false denials.
name: a strict central limiter whose Redis is killed
duration: 40s
nodes: { count: 5 }
traffic:
  # Fifty users at 30 requests per second each, 1.5 times their limit.
  - { name: users, rate: 1500, keys: { count: 50 } }
  # Twenty visitors within their limit. Each stays on one node, and loads a page of about six requests every 2 s.
  - { name: visitors, burst: { every: 2s, requests: 120 }, keys: { count: 20, prefix: "visitor:" }, spread: by-key }
configurations:
  "deny":
    limits: &limits
      - { algorithm: token-bucket, capacity: 20, refill: 20/s }
    coordination: central
    onStoreFailure: deny
  "allow":
    limits: *limits
    coordination: central
    onStoreFailure: allow
  "local":
    limits: *limits
    coordination: central
    onStoreFailure: local
  "share":
    limits: *limits
    coordination: central
    onStoreFailure: share
  "hybrid, share":
    limits: *limits
    coordination: hybrid
    onStoreFailure: share
faults:
  - { fault: store-refuses, at: 10s, for: 10s, forgets: true }
