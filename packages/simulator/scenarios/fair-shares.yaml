# Tenants on three plans share 1,000 requests per second. For a minute, one floods with 30 times its share. Shows the
# units of each stream beside its exact fair share.
name: tenants share one limit while one of them floods
duration: 90s
nodes: { count: 4 }
traffic:
  - { name: small, rate: 100, keys: { count: 50, prefix: "small:" } }
  - { name: busy, rate: 600, keys: [busy] }
  - { name: pro, rate: 1000, keys: [pro], plan: pro }
  - { name: flood, rate: 4500, keys: [flood], from: 15s, until: 75s }
configurations:
  "fair share":
    limits:
      - { algorithm: fair-share, capacity: 1000, refill: 1000/s }
    plans:
      pro:
        - { algorithm: fair-share, weight: 4 }
