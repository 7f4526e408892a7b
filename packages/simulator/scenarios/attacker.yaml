# One key sends 10,000 requests per second to five nodes, while other users stay within their limits. Shows the load on
# the store and the effect on the other users.
name: an attacker at 10,000/s behind five nodes
duration: 30s
nodes: { count: 5 }
traffic:
  - { name: users, rate: 500, keys: { count: 200 } }
  - { name: attacker, rate: 10000, keys: ["attacker"], from: 10s, until: 20s }
configurations:
  "central":
    limits: &limits
      - { algorithm: token-bucket, capacity: 20, refill: 10/s }
    coordination: central
  "hybrid":
    limits: *limits
    coordination: hybrid
  "gossip":
    limits: *limits
    coordination: gossip
  "local":
    limits: *limits
    coordination: local
