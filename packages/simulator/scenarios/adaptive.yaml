# A backend with ten workers serves 500 requests per second. Its load rises from half of that to three and ten times.
# Compares a rate limit that is too high, a fixed concurrency limit, and one that follows the backend.
name: a backend at ten times its capacity, behind five nodes
duration: 60s
nodes: { count: 5 }
backend: { workers: 10, latency: 20ms, timeout: 1s }
traffic:
  - { name: checkout, rate: 50, keys: [backend], priority: high }
  - { name: browsing, rate: 200, keys: [backend] }
  - { name: three times, rate: 1250, keys: [backend], from: 10s, until: 30s }
  - { name: ten times, rate: 4750, keys: [backend], from: 30s, until: 50s }
configurations:
  "rate limit":
    limits: [{ algorithm: token-bucket, capacity: 1000, refill: 1000/s }]
    coordination: central
  "fixed":
    limits: [{ algorithm: concurrency, limit: 20, ttl: 5s }]
    coordination: central
  "adaptive":
    limits: [{ algorithm: adaptive, target: 60ms }]
    coordination: local
