# Five nodes with gossip, fifty users at three times their limit, and a network partition of 20 seconds. Compares gossip
# intervals: shorter ones send more messages, and stay closer to the limit while the network works. Once the nodes
# detect the partition, each side allows the whole limit. That takes about eight intervals, so at 5 s the partition
# ends first. Once it is detected, "share" divides the limit between the sides by their numbers of nodes.
name: gossip at 0.1, 1 and 5 s through a partition
duration: 60s
nodes: { count: 5 }
traffic:
  - { name: users, rate: 7500, keys: { count: 50 } }
configurations:
  "every 0.1 s":
    limits: &limits
      - { algorithm: token-bucket, capacity: 50, refill: 50/s }
    coordination: gossip
    gossip: { interval: 100ms }
  "every 0.1 s, share":
    limits: *limits
    coordination: gossip
    partition: share
    gossip: { interval: 100ms }
  "every 1 s":
    limits: *limits
    coordination: gossip
    gossip: { interval: 1s }
  "every 5 s":
    limits: *limits
    coordination: gossip
    gossip: { interval: 5s }
faults:
  - { fault: partition, at: 20s, for: 20s, sides: [[1, 2], [3, 4, 5]] }
