# Calls of a language model reserve 4,000 tokens, take five seconds, and use 1,000. Redis is down for ten seconds.
# Compares a budget of tokens with one that also bounds the calls in flight.
name: budgets of tokens for calls of a language model
duration: 3m
nodes: { count: 3 }
backend: { latency: 5s }
traffic:
  - { name: users, rate: 20, keys: { count: 100 }, cost: { tokens: 4000 }, used: { tokens: 1000 } }
  - { name: agent, rate: 20, keys: [agent], cost: { tokens: 4000 }, used: { tokens: 1000 } }
configurations:
  "tokens":
    limits:
      - &tokens { algorithm: token-bucket, capacity: 60000, refill: 60000/m, unit: tokens }
    onStoreFailure: local
  "tokens and calls":
    limits:
      - *tokens
      - { algorithm: concurrency, limit: 3, ttl: 60s }
    onStoreFailure: local
faults:
  - { fault: store-refuses, at: 90s, for: 10s }
