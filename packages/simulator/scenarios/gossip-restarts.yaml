# Four nodes with gossip count quotas of a month for three hours. Every five minutes, one or all of them stop or crash,
# often during a partition. Most start again with their files. Each seed draws another sequence. In the end, every node
# must have the exact count of every key.
name: quotas of a month through three hours of restarts
duration: 3h
churn: 5m
nodes: { count: 4 }
traffic:
  - { name: customers, rate: 1, keys: { count: 200, distribution: zipf } }
configurations:
  "calendar month":
    limits:
      - { algorithm: calendar-window, limit: 1000, per: month }
    coordination: gossip
    gossip: { interval: 2s }
  "slow bucket":
    limits:
      - { algorithm: token-bucket, capacity: 1000, refill: 1/d }
    coordination: gossip
    gossip: { interval: 2s }
