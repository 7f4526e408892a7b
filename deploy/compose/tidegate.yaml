# Limits of the services that compose.yaml starts. docs/configuration.md describes every setting.
store: redis://valkey:6379
expectedNodes: 2
# Only this machine and the other containers reach the services, so callers need no token.
access: { anonymous: { permissions: [check, reserve] } }
policies:
  # The load test sends 100 requests per second from one of its clients, so nine of ten of them are denied.
  api:
    limits:
      - { algorithm: token-bucket, capacity: 100, refill: 10/s }
  # While Valkey is down, nobody can log in. All other policies go on.
  login:
    onStoreFailure: deny
    limits:
      - { algorithm: token-bucket, capacity: 5, refill: 5/m }
  # Each node decides on credit, and pays Valkey in the background. Without Valkey, the nodes divide the limit.
  search:
    coordination: hybrid
    onStoreFailure: share
    limits:
      - { algorithm: token-bucket, capacity: 1000, refill: 1000/s }
