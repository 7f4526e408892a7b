# yaml-language-server: $schema=tidegate.schema.json
#
# The default configuration: Tidegate uses these settings if it finds no file. Copy this to tidegate.yaml and change it:
#
#   cp tidegate.example.yaml tidegate.yaml
#   tidegate config check tidegate.yaml
#   tidegate serve
#
# All keys are explained in docs/configuration.md. Only `policies` is required. The first line lets an editor complete
# them. In a copy, its path is usually node_modules/tidegate-server/tidegate.schema.json.

# Where counts are stored: in the memory of this process, or in a Redis that several nodes share:
#   memory
#   redis://127.0.0.1:6379        rediss://user:password@host:6379 (TLS)
#   redis+cluster://host:7000,host:7000        redis+sentinel://host:26379,host:26379/master-name
store: memory

# Services with the same policy names on one Redis share their counts, unless each application has its own prefix:
#
# redis:
#   prefix: shop

# How nodes share a count:
#   local     each node counts alone; the default with store: memory
#   central   every decision is made in Redis, exactly; the default with Redis
#   hybrid    each node allows a few units on credit, and pays Redis in the background; a key can exceed its limit
#   gossip    each node decides in its memory and sends its counts to the other nodes; needs no Redis
coordination: local

# A policy has a name and one or more limits. A request must pass all of them.
policies:
  api:
    limits:
      # Bursts of up to 100 requests, then 10 per second.
      - { algorithm: token-bucket, capacity: 100, refill: 10/s, name: burst }
      # In addition, at most 1,000 in each clock minute.
      - { algorithm: fixed-window, limit: 1000, window: 1m, name: minute }

  login:
    limits:
      # Five attempts at once, then one every 12 seconds. The sixth attempt in a row is denied.
      - { algorithm: token-bucket, capacity: 5, refill: 5/1m }

  jobs:
    limits:
      # Three jobs at once. Each job reserves a permit and settles it at the end. If a job crashes, its permit expires
      # after at most 30 seconds.
      - { algorithm: concurrency, limit: 3, ttl: 30s }

  # More options of a policy. If Redis does not answer within the timeout, onStoreFailure decides: local, the
  # default, counts the whole limits in each node's memory, and share divides them among the nodes. Or set allow or deny.
  #
  # calls:
  #   limits:
  #     - { algorithm: burst, rate: 100/s, upTo: 150/s, for: 5s }
  #     - { algorithm: calendar-window, limit: 1000000, per: month, timeZone: Europe/Berlin, soft: true }
  #   overrides:
  #     - { key: "user:vip-*", unlimited: true }
  #     - { key: "user:42", blocked: true, until: 2099-01-31T12:00:00Z }
  #   nearLimit: 90%
  #   shadow: true
  #   timeout: 50ms
  #   onStoreFailure: share
  #
  # A policy with coordination hybrid has two more settings, shown with their defaults. It needs a Redis.
  #
  # search:
  #   coordination: hybrid
  #   maxOvershoot: 0.25
  #   minCredit: 0
  #   limits:
  #     - { algorithm: token-bucket, capacity: 100, refill: 10/s }

# The policy for requests that name no policy or an unknown one. Without it, such requests are rejected.
# defaultPolicy: api

# Number of nodes that share the Redis. Policies with onStoreFailure: share divide their limits by it until the node has
# read the actual number from Redis.
# expectedNodes: 3

# For gossip: the addresses of the nodes, and a secret that they share. Prefer to set the secret in the environment
# variable TIDEGATE_PEERS_SECRET.
# peers:
#   members: [127.0.0.1:8083, 127.0.0.1:8093, 127.0.0.1:8103]
#   secret: "at least 16 characters, the same on all nodes"

# The address to listen on. 0.0.0.0 is all IPv4 addresses of this machine, "::" all IPv4 and IPv6 addresses.
host: 127.0.0.1

# Use 0 for any free port.
ports:
  http: 8080
  grpc: 8081
  # Serves /metrics.
  admin: 8082

# Level: debug, info, warn, error or silent.
log:
  level: info

# On shutdown, time to wait for requests in flight.
drain:
  timeout: 10s
