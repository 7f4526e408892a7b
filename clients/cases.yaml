# The cases that every client passes. README.md explains the steps; test/outside/clients/cases.test.ts runs them.

policies:
  api: &two
    limits: [{ name: daily, algorithm: token-bucket, capacity: 2, refill: 2/d }]
    plans:
      pro: [{ name: daily, algorithm: token-bucket, capacity: 4, refill: 4/d }]
  closed: { <<: *two, onStoreFailure: deny }
  shared: { <<: *two, onStoreFailure: local }
  trial: { <<: *two, onStoreFailure: deny, shadow: true }
  tokens:
    onStoreFailure: local
    limits:
      - { name: calls, algorithm: token-bucket, capacity: 500, refill: 1/d }
      - { name: tokens, algorithm: token-bucket, capacity: 100, refill: 1/d, unit: tokens }
  jobs:
    onStoreFailure: local
    limits: [{ name: running, algorithm: concurrency, limit: 1, ttl: 10m }]
  prompts:
    onStoreFailure: deny
    limits: [{ name: tokens, algorithm: token-bucket, capacity: 100, refill: 1/d, unit: tokens }]
  load:
    limits: [{ name: load, algorithm: adaptive, target: 1m }]
  user: *two
  many:
    limits: [{ name: daily, algorithm: token-bucket, capacity: 1000, refill: 1/d }]

# By token.
callers:
  all-rights: [check, hold, choose]
  only-checks: [check]

cases:
  a check is admitted until the limit is used:
    - open: {}
    - { ping: {}, expect: {} }
    - { check: { policy: api }, expect: { allowed: true, source: local, limitName: daily, limit: 2, remaining: 1 } }
    - { check: { policy: api }, expect: { allowed: true, remaining: 0, retryAfterMs: 0 } }
    - { check: { policy: api }, expect: { allowed: false, retryAfterMs: '/^43\d{6}$/' } }
    - { check: { policy: api, cost: 0 }, expect: { allowed: true } }
    - { check: { policy: api, cost: 3 }, expect: { allowed: false, retryAfterMs: null } }
    - { check: { policy: api, key: paying, plan: pro }, expect: { allowed: true, limit: 4 } }
    - { check: { policy: api, key: retrying, id: once }, times: 3, expect: { allowed: true, remaining: 1 } }
    - { check: { policy: trial }, times: 3, expect: { allowed: true } }
    - { warnings: {}, expect: { count: 0 } }

  a settlement replaces the estimate, and releases the permit:
    - open: {}
    - { reserve: { policy: tokens, cost: { tokens: 80 } }, expect: { allowed: true, remaining: 20 } }
    - { settle: { used: { tokens: 30 } }, expect: { settled: true } }
    - { check: { policy: tokens, cost: { tokens: 0 } }, expect: { remaining: 70 } }
    - { reserve: { policy: jobs, ttlMs: 90000 }, expect: { allowed: true } }
    - { check: { policy: jobs }, expect: { allowed: false } }
    - { settle: {}, expect: { settled: true } }
    - { check: { policy: jobs }, expect: { allowed: true } }
    - { reserve: { policy: api, cost: 3 }, expect: { allowed: false } }
    - { settle: {}, expect: { settled: false } }

  a mistake is an error, and no outage:
    - open: { token: only-checks }
    - { check: { policy: api }, expect: { allowed: true } }
    - { check: { policy: api, cost: -1 }, times: 6, expect: { error: /cost/ } }
    - { check: { policy: api, plan: pro }, times: 6, expect: { error: /choose/ } }
    - { reserve: { policy: api }, times: 6, expect: { error: /hold/ } }
    - { check: { policy: misspelt }, times: 6, expect: { error: /misspelt/ } }
    - { check: { policy: api }, expect: { source: local, remaining: 0 } }
    - { warnings: {}, expect: { count: 0 } }

  an odd key neither opens the circuit nor escapes its limit:
    - open: {}
    - { check: { policy: api, key: "" }, times: 6, expect: { error: /key/ } }
    - { check: { policy: api, key: x }, repeatKey: 600000, times: 6, expect: { error: /key/ } }
    - { check: { policy: api, key: "\x01", cost: 2 }, repeatKey: 65536, expect: { allowed: true, source: local } }
    - { check: { policy: api, key: "\x01" }, repeatKey: 65536, times: 6, expect: { allowed: false, source: local } }
    - { check: { policy: api, key: "\"\\\r\n\0\ud800é😀", cost: 2 }, expect: { allowed: true, source: local } }
    - { check: { policy: api, key: "\"\\\r\n\0\ud800é😀" }, times: 6, expect: { allowed: false, source: local } }
    - { warnings: {}, expect: { count: 0 } }

  a burst does not switch the limit off:
    - open: { deadlineMs: 2000 }
    - { check: { policy: api, cost: 2 }, expect: { allowed: true } }
    - { burst: { policy: api, count: 2000 }, expect: { admitted: 0 } }
    - { warnings: {}, expect: { count: 0 } }

  a token that was never accepted is an error:
    - open: { token: wrong }
    - { check: { policy: api }, times: 7, expect: { error: /rejects the client .HTTP 401/ } }
    - { ping: {}, expect: { error: /401/ } }
    - serve: { policy: api }
    - { get: {}, expect: { status: 500 } }

  TLS with a private authority and a client certificate:
    - open: { url: [secure], token: null, ca: certificate.pem, cert: callers/shop.pem, key: callers/key.pem }
    - { check: { policy: api }, expect: { allowed: true, source: local } }
    - open: { url: [secure], ca: certificate.pem }
    - { check: { policy: api }, expect: { error: /401/ } }

  a client that has never had an answer admits, unless its option denies:
    - open: { url: [dead] }
    - { check: { policy: closed }, times: 3, expect: { allowed: true, source: fail-open } }
    - { ping: {}, expect: { error: /unavailable/ } }
    - { warnings: {}, expect: { count: 1 } }
    - open: { url: [dead], onServiceFailure: deny }
    - { check: { policy: api }, expect: { allowed: false, source: fail-closed, retryAfterMs: 1000 } }

  an untrusted certificate, or another program on the port, is an outage:
    - open: { url: [secure], onServiceFailure: deny }
    - { check: { policy: api }, expect: { source: fail-closed } }
    - { ping: {}, expect: { error: /certificate/ } }
    - open: { url: [stranger-200], onServiceFailure: deny }
    - { check: { policy: api }, expect: { source: fail-closed } }
    - open: { url: [stranger-404], onServiceFailure: deny }
    - { check: { policy: api }, expect: { source: fail-closed } }
    - open: { url: [stranger-502], onServiceFailure: deny }
    - { check: { policy: api }, expect: { source: fail-closed } }
    - open: { url: [redirect], onServiceFailure: deny }
    - { check: { policy: api }, expect: { source: fail-closed } }
    - { warnings: {}, expect: { count: 1 } }

  the deadline covers the whole response:
    - open: { url: [endless], deadlineMs: 200 }
    - { check: { policy: api }, expect: { source: fail-open } }

  a call that was not carried out goes to the next address:
    - open: { url: [dead, secure, stranger-401, service] }
    - { reserve: { policy: jobs }, expect: { allowed: true, source: local } }
    - { settle: {}, expect: { settled: true } }
    - { warnings: {}, expect: { count: 3 } }

  a call whose answer is lost is never sent again:
    - open: { url: [lossy, service] }
    - { check: { policy: many }, expect: { allowed: true, source: fail-open } }
    - { check: { policy: many }, expect: { source: local, remaining: 998 } }

  a frozen service opens the circuit, and closes it when it thaws:
    - open: { url: [counted], deadlineMs: 500 }
    - { check: { policy: many }, eventually: true, expect: { source: local } }
    - service: freeze
    - { check: { policy: closed }, times: 40, expect: { allowed: false, source: fail-closed } }
    - calls: { atMost: 7, plusEachSecond: 1 }
    - { check: { policy: api }, expect: { allowed: true, source: fail-open } }
    - { warnings: {}, expect: { count: 1 } }
    - service: thaw
    - { check: { policy: many }, eventually: true, times: 10, expect: { source: local } }

  each policy gives its own answer while the service is dead:
    - open: {}
    - { reserve: { policy: tokens, key: early, cost: { tokens: 1 } }, expect: { source: local } }
    - service: kill
    - { settle: {}, expect: { settled: false } }
    - { check: { policy: api }, times: 6, expect: { allowed: true, source: fail-open } }
    - { check: { policy: api, cost: 3 }, expect: { allowed: false, retryAfterMs: null } }
    - { check: { policy: closed }, expect: { allowed: false, source: fail-closed, retryAfterMs: 1000 } }
    - { check: { policy: closed, cost: 0 }, expect: { allowed: true } }
    - { check: { policy: prompts, cost: { tokens: 0 } }, expect: { allowed: true } }
    - { check: { policy: prompts, cost: { tokens: 1, images: 1 } }, expect: { allowed: false, source: fail-closed } }
    - { check: { policy: tokens, cost: { tokns: 1 } }, expect: { error: /tokns/ } }
    - { check: { policy: trial }, times: 3, expect: { allowed: true } }
    - { check: { policy: shared }, expect: { allowed: true, source: fallback, limit: 2, remaining: 1 } }
    - { check: { policy: shared }, expect: { allowed: true, remaining: 0 } }
    - { check: { policy: shared }, expect: { allowed: false, source: fallback, retryAfterMs: '/^43\d{6}$/' } }
    - { check: { policy: shared, key: paying, plan: pro, cost: 4 }, expect: { allowed: true, limit: 4 } }
    - { reserve: { policy: tokens, cost: { tokens: 80 } }, expect: { allowed: true, source: fallback } }
    - { check: { policy: tokens, cost: { tokens: 70 } }, expect: { allowed: false, limitName: tokens } }
    - { settle: { used: { tokens: 30 } }, expect: { settled: true } }
    - { check: { policy: tokens, cost: { tokens: 70 } }, expect: { allowed: true } }
    - { check: { policy: jobs }, times: 2, expect: { allowed: true } }
    - { reserve: { policy: jobs }, expect: { allowed: true, source: fallback } }
    - { check: { policy: jobs }, expect: { allowed: false } }
    - { settle: {}, expect: { settled: true } }
    - { check: { policy: jobs }, expect: { allowed: true } }
    - { check: { policy: misspelt }, expect: { error: /misspelt/ } }
    - { check: { policy: api, plan: misspelt }, expect: { error: /misspelt/ } }
    - { check: { policy: api, key: "" }, expect: { error: /key/ } }
    - { check: { policy: api, cost: -1 }, expect: { error: /cost/ } }
    - serve: { policy: closed }
    - get: {}
      expect:
        status: 503
        retry-after: "1"
        content-type: /^application\/problem\+json/
        body:
          type: https://iana.org/assignments/http-problem-types#temporary-reduced-capacity
          title: Request cannot be satisfied due to temporary server capacity constraints
          status: 503
          detail: The rate limiter is temporarily unavailable; try again in 1 second.
    - serve: { policy: shared }
    - { get: {}, times: 2, expect: { status: 200 } }
    - get: {}
      expect:
        status: 429
        retry-after: /^43\d{3}$/
        body: &exceeded
          type: https://iana.org/assignments/http-problem-types#quota-exceeded
          title: Request cannot be satisfied as assigned quota has been exceeded
          status: 429
          detail: /^The limit "daily" of 2 has 0 left, which is less than the request costs; try again in 43\d{3} seconds\.$/
          violated-policies: [daily]
    - { warnings: {}, expect: { count: 1 } }
    - service: start
    - { check: { policy: closed }, eventually: true, expect: { allowed: true, source: local } }

  the options replace the answer of a policy, and divide its limit:
    - open: { url: [counted], onServiceFailure: local, expectedClients: 2 }
    - { ping: {}, expect: {} }
    - service: disconnect
    - { check: { policy: closed }, expect: { allowed: true, source: fallback, limit: 1 } }
    - { check: { policy: closed }, expect: { allowed: false, source: fallback } }
    - { check: { policy: closed, key: large, cost: 2 }, expect: { allowed: false, retryAfterMs: 1000 } }
    - { check: { policy: trial }, times: 3, expect: { allowed: true } }

  a middleware sends the headers, and a denial with its problem:
    - open: {}
    - serve: { policy: api }
    - get: {}
      expect: { status: 200, ratelimit-policy: '"daily";q=2;w=86400', ratelimit: '"daily";r=1;t=43200', retry-after: null }
    - { get: {}, expect: { status: 200 } }
    - get: {}
      expect:
        status: 429
        ratelimit-policy: '"daily";q=2;w=86400'
        ratelimit: /^"daily";r=0;t=43\d{3}$/
        retry-after: /^43\d{3}$/
        content-type: /^application\/problem\+json/
        cache-control: no-store
        body: *exceeded
    - serve: { policy: closed, cost: 3 }
    - { get: {}, expect: { status: 429, retry-after: null, x-should-retry: "false" } }
    - serve: { policy: trial }
    - { get: {}, times: 3, expect: { status: 200, ratelimit: null, ratelimit-policy: null } }

  a middleware holds a permit until the response has ended:
    - open: {}
    - serve: { policy: jobs }
    - { get: { path: /hold }, expect: { status: 200 } }
    - { get: {}, expect: { status: 429 } }
    - release: {}
    - { get: {}, eventually: true, expect: { status: 200 } }
    - { get: { path: /fail }, eventually: true, expect: { status: 500 } }
    - { get: {}, eventually: true, expect: { status: 200 } }

  a user who exceeds an inner limit does not lower an adaptive limit for all:
    - open: { url: [counted] }
    - serve: { policy: load, inner: user }
    - { check: { policy: user, key: 127.0.0.1 }, expect: { remaining: 1 } }
    - { get: {}, expect: { status: 200 } }
    - { settlement: {}, eventually: true, expect: { outcome: success } }
    - { get: {}, expect: { status: 429 } }
    - { settlement: {}, eventually: true, expect: { outcome: other } }

  a middleware with a misspelt policy admits nobody:
    - open: {}
    - serve: { policy: misspelt }
    - { get: {}, times: 7, expect: { status: 500 } }

  only trusted proxies choose the address:
    - open: {}
    - serve: { policy: many }
    - keys: { 192.0.2.1: 127.0.0.1 }
    - serve: { policy: many, trustProxy: 2 }
    - keys: { "203.0.113.9, 192.0.2.1,10.0.0.1": 192.0.2.1, 192.0.2.2: 192.0.2.2, "": 127.0.0.1 }
    - serve: { policy: many, trustProxy: 1 }
    - keys: { "203.0.113.9, 192.0.2.1": 192.0.2.1 }
    - { get: { forwardedFor: [203.0.113.9, 192.0.2.1] }, expect: { body: 192.0.2.1 } }
    - { get: { forwardedFor: unknown }, expect: { status: 500 } }
    - { get: { forwardedFor: 192.0.2.01 }, expect: { status: 500 } }

  all forms of an address have one key:
    - open: {}
    - serve: { policy: many, trustProxy: 1 }
    - keys:
        "192.0.2.1:443": 192.0.2.1
        "2001:DB8:1:2:3:4:5:6": 2001:db8:1:2::/64
        "[2001:db8:1:2::9]:443": 2001:db8:1:2::/64
        "[2001:db8::1]": 2001:db8::/64
        "fe80::1%eth0": fe80::/64
        "::1": ::/64
        "::ffff:192.0.2.1": 192.0.2.1 # mapped
        "::ffff:c000:201": 192.0.2.1
        "::ffff:0:192.0.2.1": 192.0.2.1 # translated
        "::192.0.2.1": 192.0.2.1 # compatible
        "2002:c000:201:7::1": 192.0.2.1 # 6to4
        "2001:0:4136:e378:8000:63bf:3fff:fdfe": 192.0.2.1 # Teredo
        "64:ff9b::192.0.2.1": 192.0.2.1 # NAT64
        "64:ff9b:1:c000:2:100::": 192.0.2.1 # local NAT64, with prefixes of 48, 56, 64 and 96 bits
        "64:ff9b:1:7c0:0:201::": 192.0.2.1
        "64:ff9b:1:7:c0:2:100:0": 192.0.2.1
        "64:ff9b:1:7::192.0.2.1": 192.0.2.1
    - serve: { policy: many, trustProxy: 1, ipv6Prefix: 56 }
    - keys: { "2001:db8:1:2ff::1": 2001:db8:1:200::/56 }
    - serve: { policy: many, trustProxy: 1, ipv6Prefix: 128 }
    - keys: { "2001:db8:0:0:1:0:0:1": 2001:db8::1:0:0:1 }
