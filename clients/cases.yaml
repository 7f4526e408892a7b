# The cases that every client passes. test/outside/clients/cases.test.ts runs them.
#
# A case is a list of steps. A step may also have these fields:
# - `expect` lists fields of the result, or paths such as `limits.0.used`. A string between slashes is a pattern.
# - `times` repeats the step.
# - `except` names a language whose clients leave the step out.
# - `eventually` tries the step until it passes.
#
# The runner starts the services, and controls each client through a small program, its driver. The driver reads each
# step as one line of JSON, such as `{"do":"check",…}`. It prints one line in return: the result, or `{"error":"the
# message"}`. These are its steps, with their fields and results:
#
#   open                          url (a list), timeoutMs; optionally token, onServiceFailure, expectedClients, and the
#                                 files ca, cert, key -> {}
#   check, reserve, peek, refund  a request, or requests; optionally id, ttlMs -> the decision, with the service's names
#                                 and units
#   usage                         a request, or requests -> the usage, or a list
#   reset, block, unblock         a request; reset may have limit and previous; block has durationMs -> {}
#   settle                        optionally used -> settled, pending, crossed
#   extend                        no fields -> extended
#   schedule                      a name as job, and a request or requests; optionally maxWaitMs, ttlMs -> {}, at once
#   job                           job -> the job's decision, or {} while it waits
#   finish, cancel                job -> {}
#   close                         timeoutMs -> {}, at once
#   closed                        no fields -> whether closing has ended, as closed
#   burst                         policy, key, count; optionally others, reserves -> allowed
#   ping                          no fields -> {}
#   warnings                      no fields -> their count since open, without those about overload
#   serve                         policy; optionally cost, plan, billingDay, trustProxy, ipv6Prefix, inner -> the port
#                                 of an application
#   release                       no fields -> {}
#
# - `open` replaces the previous client. `settle` and `extend` apply to the last reservation.
# - The work of a scheduled job lasts until `finish`. After `cancel`, the job ends with an error that contains "cancel".
# - `burst` makes `count` checks at the same time. Of these, `others` have a key of their own, and are evenly spread.
#   With `reserves`, each is a reservation instead, which is settled at once.
# - `serve` starts an application behind the middleware, and `inner` is the policy of a second middleware. The route `/`
#   returns the key of the decision, and `/fail` fails. `/hold` begins its body, and the step `release` ends it.
#
# The runner carries out the other steps itself. Some of them watch a special endpoint, `counted` or `gathering`.
#
#   service                       changes the state of the service, or of counted. After refuse, no call has run, and
#                                 after cut, a client cannot tell
#   direct                        makes a call at the service, past the client
#   get                           sends a request to the application
#   keys                          tests the keys that result from X-Forwarded-For
#   calls                         counts the HTTP requests that have reached counted, except for a named driver
#   sent                          returns the body of a method's last call to counted, optionally one having a word
#   seen                          returns whether counted has had a call, a probe or a connection reset since the last
#                                 service step
#   withheld                      returns the count of answers to reserve that counted holds back, after the service
#                                 step withhold. answerSoFar passes them on, and answer also all later ones
#   scheduleMany                  schedules count jobs whose work ends at once, taking the requests in each in turn
#   outcomes                      counts those jobs that are allowed or waiting
#   elapsed                       bounds the time since the case began
#   inFlight                      bounds the number of reserve calls that gathering has held at one time
#
# `gathering` holds each call until the client has stopped sending, so that a slow machine gets the same count.

policies:
  api: &two
    limits: [{ name: daily, algorithm: token-bucket, capacity: 2, refill: 2/d }]
    plans:
      pro: [{ name: daily, algorithm: token-bucket, capacity: 4, refill: 4/d }]
  open: { <<: *two, onStoreFailure: allow }
  guarded:
    <<: *two
    overrides:
      - { key: "banned*", blocked: true }
      - { key: "paying*", plan: pro }
      - { key: "partner*", unlimited: true }
      - { key: renamed, only: true, limits: [{ name: contract, algorithm: token-bucket, capacity: 6, refill: 1/d }] }
  tiers:
    limits:
      - { name: calls, algorithm: token-bucket, capacity: 3, refill: 1/d }
      - { name: tokens, algorithm: token-bucket, capacity: 10, refill: 1/d, unit: tokens }
    overrides:
      - { key: throttled, limits: [{ name: throttle, algorithm: token-bucket, capacity: 9, refill: 1/d, unit: tokens }] }
      - { key: wordy, limits: [{ name: tokens, algorithm: token-bucket, capacity: 20, refill: 1/d, unit: tokens }] }
  closed: { <<: *two, onStoreFailure: deny }
  shared: { <<: *two, onStoreFailure: local }
  divided: { <<: *two, onStoreFailure: share, blockFor: 7d }
  unnamed:
    onStoreFailure: local
    limits: [{ algorithm: token-bucket, capacity: 2, refill: 1/d }]
    plans:
      pro: [{ algorithm: token-bucket, capacity: 9, refill: 1/h }, { algorithm: token-bucket, capacity: 4, refill: 1/d }]
  once:
    onStoreFailure: local
    limits: [{ name: once, algorithm: fixed-window, limit: 1, window: 1d, start: first-request }]
  quota:
    onStoreFailure: local
    limits: [{ name: quota, algorithm: token-bucket, capacity: 1, refill: 1/28d }]
  trial: { <<: *two, onStoreFailure: deny, shadow: true }
  tokens:
    onStoreFailure: local
    limits:
      - { name: calls, algorithm: token-bucket, capacity: 500, refill: 1/d }
      - { name: tokens, algorithm: token-bucket, capacity: 100, refill: 1/d, unit: tokens }
  text:
    onStoreFailure: share
    limits:
      - { name: images, algorithm: calendar-window, limit: 0, per: month, unit: images }
      - { name: calls, algorithm: token-bucket, capacity: 500, refill: 1/d }
  images:
    onStoreFailure: allow
    limits: [{ name: images, algorithm: calendar-window, limit: 0, per: month, unit: images }]
    plans:
      pro: [{ name: images, algorithm: calendar-window, limit: 50, per: month, unit: images }]
    overrides: [{ key: "*", plan: pro }]
  jobs:
    onStoreFailure: local
    limits: [{ name: running, algorithm: concurrency, limit: 1, ttl: 10m }]
  prompts:
    onStoreFailure: deny
    limits: [{ name: tokens, algorithm: token-bucket, capacity: 100, refill: 1/d, unit: tokens }]
  load:
    limits: [{ name: load, algorithm: concurrency, limit: 10, ttl: 10m }]
  work: &work
    onStoreFailure: deny
    limits:
      - { name: units, algorithm: token-bucket, capacity: 1000, refill: 1/d }
      - { name: running, algorithm: concurrency, limit: 1000, ttl: 10m }
  open-work: { <<: *work, onStoreFailure: allow }
  local-work: { <<: *work, onStoreFailure: local }
  user: *two
  month:
    thresholds: { month: [80%] }
    limits: [{ name: month, algorithm: calendar-window, limit: 10, per: month, keepPrevious: true }]
    plans:
      pro: [{ name: month, algorithm: calendar-window, limit: 100, per: month, keepPrevious: true }]
  brief:
    limits: [{ name: running, algorithm: concurrency, limit: 1, ttl: 3s }]
  paced:
    limits: [{ name: paced, algorithm: token-bucket, capacity: 1, refill: 2/s }]
  queue:
    limits: [{ name: queue, algorithm: leaky-bucket, rate: 1/h, queue: 1 }]
  hourly:
    limits:
      - { name: rate, algorithm: leaky-bucket, rate: 1/h, queue: 10 }
      - { name: running, algorithm: concurrency, limit: 10, ttl: 10m }
  spaced:
    limits:
      - { name: rate, algorithm: leaky-bucket, rate: 20/m, queue: 10 }
      - { name: running, algorithm: concurrency, limit: 1, ttl: 10m }
  many:
    limits: [{ name: daily, algorithm: token-bucket, capacity: 1000, refill: 1/d }]
  dozen:
    limits: [{ name: daily, algorithm: token-bucket, capacity: 12, refill: 1/d }]
  pool:
    limits: [{ name: running, algorithm: concurrency, limit: 500, ttl: 10m }]
  steady:
    limits: [{ name: rate, algorithm: leaky-bucket, rate: 40/s, queue: 10 }]
  five-a-second:
    limits: [{ name: rate, algorithm: leaky-bucket, rate: 5/s, queue: 20 }]
  guesses:
    blockFor: 1d
    limits: [{ name: guesses, algorithm: token-bucket, capacity: 5, refill: 5/h }]
  forgetful: { <<: *two, idTtl: 100ms }
  billed:
    limits:
      - { name: burst, algorithm: token-bucket, capacity: 5000, refill: 1/d }
      - { name: month, algorithm: calendar-window, limit: 1000, per: month }
  sliding:
    limits: [{ algorithm: sliding-window, limit: 1000, window: 30d }]
  daily-window:
    limits: [{ algorithm: sliding-window, limit: 4, window: 1d }]
  daily-log:
    limits: [{ algorithm: sliding-log, limit: 4, window: 1d }]
  brief-window:
    limits: [{ algorithm: sliding-window, limit: 1, window: 200ms }]
  metered:
    limits: [{ name: month, algorithm: calendar-window, limit: 2, per: month, soft: true }]
  split:
    onStoreFailure: share
    limits: [{ name: month, algorithm: calendar-window, limit: 1000, per: month }]
  model:
    limits:
      - { name: calls, algorithm: calendar-window, limit: 5, per: month }
      - { name: tokens, algorithm: calendar-window, limit: 10000, per: month, unit: tokens }
    plans:
      pro: [{ name: calls, algorithm: calendar-window, limit: 50, per: month }]
    overrides:
      - key: large
        limits:
          - { name: calls, algorithm: calendar-window, limit: 101, per: month }
          - { name: tokens, algorithm: calendar-window, limit: 500000, per: month, unit: tokens }

# By token.
callers:
  all-permissions: [check, hold, choose, reset, block]
  only-checks: [check]
  only-reserves: [reserve]

cases:
  a check is allowed until the limit is used:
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
    - { peek: { policy: jobs }, expect: { allowed: false } }
    - { settle: {}, expect: { settled: true } }
    - { peek: { policy: jobs }, expect: { allowed: true } }
    - { reserve: { policy: api, cost: 3 }, expect: { allowed: false } }
    - { settle: {}, expect: { settled: false } }

  a list is decided as one:
    - open: {}
    - { check: { requests: [{ policy: many }, { policy: api, cost: 2 }] }, expect: { allowed: true, remaining: 0 } }
    - check: { requests: [{ policy: many }, { policy: api }] }
      expect: { allowed: false, policy: /\.api$/, parts.1.allowed: false }
    - { peek: { policy: many }, expect: { limits.0.remaining: 999 } }
    - reserve: { requests: [{ policy: tokens, cost: { tokens: 80 } }, { policy: prompts, cost: { tokens: 80 } }] }
      expect: { allowed: true }
    - { settle: { used: [{ tokens: 30 }, null] }, expect: { settled: true, pending: false } }
    - { usage: { requests: [{ policy: tokens }, { policy: prompts }] }, expect: { 0.limits.1.used: 30, 1.limits.0.used: 80 } }
    - { check: { requests: [] }, expect: { error: /requests/ } }
    - { check: { requests: [{ policy: api }, { policy: api, key: "" }] }, expect: { error: /key/ } }

  a request brings its own limits:
    - open: {}
    - check: { policy: api, cost: 6, limits: &own [{ name: own, algorithm: token-bucket, capacity: 7, refill: 1/d }] }
      expect: { allowed: true, limitName: own, remaining: 1 }
    - { usage: { policy: api, limits: *own }, expect: { limits.0.used: 6 } }
    - { check: { policy: api, limits: [{ algorithm: misspelt }] }, expect: { error: /misspelt/ } }

  usage and peek change nothing, and a decision names the thresholds that it has crossed:
    - open: {}
    - { check: { policy: month, cost: 7 }, expect: { crossed.0: null } }
    - { check: { policy: month }, expect: { crossed.0.limitName: month, crossed.0.used: 8, crossed.0.limit: 10 } }
    - { peek: { policy: month, cost: 2 }, times: 2, expect: { allowed: true, limits.0.remaining: 2 } }
    - { peek: { policy: month, cost: 3 }, expect: { allowed: false } }
    - { reserve: { policy: month, plan: pro, cost: 5 }, expect: { allowed: true } }
    - usage: { policy: month }
      expect:
        plan: pro
        blocked: false
        limits.0.name: month
        limits.0.limit: 100
        limits.0.used: 8
        limits.0.held: 5
        limits.0.remaining: 87
        limits.0.previous: 0
        limits.0.periodEnd: /-01T00:00:00/
    - { settle: { used: 72 }, expect: { settled: true, crossed.0.used: 80 } }

  a request has a billing day, also in an outage:
    - open: { url: [counted] }
    - { check: { policy: model, plan: pro, billingDay: "15", cost: 48 }, expect: { remaining: 2 } }
    - service: refuse
    - { check: { policy: model, plan: pro, billingDay: "15" }, times: 2, expect: { allowed: true, source: fallback } }
    - { check: { policy: model, plan: pro, billingDay: "15" }, expect: { allowed: false } }
    - { check: { policy: model, key: new, billingDay: 03-17 }, expect: { allowed: true } }
    - { check: { policy: model, billingDay: "32" }, expect: { error: /billing/ } }
    - service: mend
    - { usage: { policy: model }, eventually: true, expect: { limits.0.used: 50, limits.0.periodEnd: /-15T00/ } }
    - { usage: { policy: model, key: new }, expect: { limits.0.used: 1, limits.0.periodEnd: /-17T00/ } }
    - serve: { policy: split, billingDay: "9" }
    - { get: {}, expect: { status: 200 } }
    - { usage: { policy: split, key: 127.0.0.1 }, expect: { limits.0.periodEnd: /-09T00/ } }
    - open: { token: only-checks }
    - { check: { policy: model, billingDay: "15" }, expect: { error: /choose/ } }

  usage has the closed periods of a key:
    - open: {}
    - { check: { policy: month, plan: pro, cost: 7 }, expect: { allowed: true } }
    - reset: { policy: month }
    - usage: { policy: month }
      expect:
        limits.0.used: 0
        closedPeriods.0.plan: pro
        closedPeriods.0.limit: 100
        closedPeriods.0.used: 7
        closedPeriods.0.periodStart: /-01T00:00:00/
        closedPeriods.0.closedBy: reset

  a key with a * is counted, and reset with a warning:
    - open: {}
    - { check: { policy: api, cost: 2 }, expect: { remaining: 0 } }
    - { reset: { policy: api, key: no pattern }, expect: {} }
    - { warnings: {}, expect: { count: 0 } }
    - { reset: { policy: api }, expect: {} }
    - { check: { policy: api }, expect: { allowed: true } }
    - { warnings: {}, expect: { count: 1 } }

  a key with a * is blocked with a warning:
    - open: {}
    - { block: { policy: api, durationMs: 3600000 }, expect: {} }
    - { check: { policy: api }, expect: { limitName: blocked } }
    - { warnings: {}, expect: { count: 1 } }

  only used units reach a threshold, and usage has the times at which a key has room again:
    - open: {}
    - { check: { policy: month, cost: 7 }, expect: { allowed: true } }
    - { check: { policy: month, cost: 7 }, expect: { allowed: false } }
    - check: { policy: month, cost: 3 }
      expect: { remaining: 0, crossed.0.used: 10, crossed.0.periodStart: /^2.*-01T/, crossed.0.periodEnd: /^2.*-01T/ }
    - block: { policy: month, durationMs: 60000 }
    - usage: { policy: month }
      expect: { blockedUntil: /^2.*T/, limits.0.availableAt: /^2.*-01T/, limits.0.resetAt: /^2.*-01T/ }

  a block of no length blocks nothing, and one of an absurd length lasts a day:
    - open: {}
    - { block: { policy: api, durationMs: 0 }, expect: {} }
    - { block: { policy: api, durationMs: -5000 }, expect: {} }
    - { check: { policy: api }, expect: { allowed: true } }
    - { block: { policy: api, durationMs: 9000000000000 }, expect: {} }
    - { check: { policy: api }, expect: { limitName: blocked, retryAfterMs: '/^86\d{6}$/' } }

  unblock keeps the counts, and the reset of one limit keeps the block:
    - open: {}
    - { check: { policy: api }, expect: { remaining: 1 } }
    - { block: { policy: api, durationMs: 3600000 }, expect: {} }
    - { unblock: { policy: api }, expect: {} }
    - { check: { policy: api }, expect: { allowed: true, remaining: 0 } }
    - { block: { policy: api, durationMs: 3600000 }, expect: {} }
    - { reset: { policy: api, limit: typo }, expect: { error: /limit must be one of/ } }
    - { reset: { policy: api, limit: daily, previous: true }, expect: {} }
    - { usage: { policy: api }, expect: { blocked: true } }
    - { unblock: { policy: api }, expect: {} }
    - { check: { policy: api, cost: 2 }, expect: { allowed: true } }
  refund, block and reset change a key:
    - open: {}
    - { check: { policy: api, cost: 2 }, expect: { remaining: 0 } }
    - { refund: { policy: api }, expect: { remaining: 1 } }
    - { block: { policy: api, durationMs: 3600000 }, expect: {} }
    - { check: { policy: api }, expect: { allowed: false, limitName: blocked, retryAfterMs: '/^3[56]\d{5}$/' } }
    - { usage: { policy: api }, expect: { blocked: true } }
    - { reset: { policy: api }, expect: {} }
    - { check: { policy: api, cost: 2 }, expect: { allowed: true } }
    - { reserve: { policy: jobs }, expect: { allowed: true } }
    - { extend: {}, expect: { extended: true } }
    - { reset: { policy: jobs }, expect: {} }
    - { extend: {}, expect: { extended: false } }
    - { settle: {}, expect: { settled: false, pending: false } }

  jobs wait for their turn, in the order of their arrival:
    - open: { url: [counted] }
    - { schedule: { job: first, policy: jobs }, expect: {} }
    - { job: { job: first }, eventually: true, expect: { allowed: true } }
    - { schedule: { job: second, policy: jobs }, expect: {} }
    - sent: { method: reserve }
      eventually: true
      expect: { waiter.id: /./, waiter.waitedMs: '/^[1-9]/', waiter.deniedMs: '/^\d/', waiter.keepMs.0: '/^[1-9]/' }
    - { schedule: { job: third, policy: jobs }, expect: {} }
    - { schedule: { job: impatient, policy: jobs, maxWaitMs: 100 }, expect: {} }
    - { job: { job: impatient }, eventually: true, expect: { allowed: false } }
    - finish: { job: first }
    - { job: { job: second }, eventually: true, expect: { allowed: true } }
    - { job: { job: third }, expect: { allowed: null } }
    - finish: { job: second }
    - { job: { job: third }, eventually: true, expect: { allowed: true } }
    - finish: { job: third }
    - { peek: { policy: jobs }, eventually: true, expect: { allowed: true } }

  a job states how much longer it may wait:
    - open: { url: [counted] }
    - schedule: { job: only, policy: api, maxWaitMs: 599999 }
    - { job: { job: only }, eventually: true, expect: { allowed: true } }
    - { sent: { method: reserve }, expect: { waiter.leftMs: '/^5\d{5}\b/' } }
    - finish: { job: only }

  a job waits for a rate, but is denied at once if its wait is too long:
    - open: {}
    - { check: { policy: paced }, expect: { allowed: true } }
    - schedule: { job: paced, requests: [{ policy: paced }, { policy: api, cost: 2 }] }
    - { job: { job: paced }, eventually: true, expect: { allowed: true } }
    - finish: { job: paced }
    - { usage: { policy: api }, eventually: true, expect: { limits.0.used: 2 } }
    - schedule: { job: late, policy: api, maxWaitMs: 600000 }
    - { job: { job: late }, eventually: true, expect: { allowed: false } }
    - schedule: { job: large, policy: api, cost: 3 }
    - { job: { job: large }, eventually: true, expect: { allowed: false } }
    - { check: { policy: queue }, expect: { allowed: true } }
    - schedule: { job: queued, policy: queue, maxWaitMs: 600000 }
    - { job: { job: queued }, eventually: true, expect: { allowed: false } }
    # It has taken no slot in the queue.
    - { check: { policy: queue }, expect: { allowed: true } }

  a forecast from before a reset denies no new job:
    - open: {}
    - { check: { policy: api, cost: 2 }, expect: { allowed: true } }
    - schedule: { job: first, policy: api }
    - schedule: { job: late, policy: api, maxWaitMs: 60000 }
    - { job: { job: late }, eventually: true, expect: { allowed: false } }
    - reset: { policy: api }
    - schedule: { job: next, policy: api, maxWaitMs: 60000 }
    - { job: { job: next }, eventually: true, expect: { allowed: true } }
    - finish: { job: first }
    - finish: { job: next }

  a denial that is in flight during a reset gives no forecast for a new job:
    - open: { url: [counted] }
    - { check: { policy: api, cost: 2 }, expect: { allowed: true } }
    - service: withhold
    - schedule: { job: first, policy: api }
    - { withheld: {}, eventually: true, expect: { count: 1 } }
    - direct: { reset: { policy: api } }
    - schedule: { job: next, policy: api, maxWaitMs: 60000 }
    # Meanwhile, the new job joins the queue.
    - { peek: { policy: api }, expect: { allowed: true } }
    - service: answer
    - { job: { job: next }, eventually: true, expect: { allowed: /./ } }
    - { job: { job: next }, expect: { allowed: true } }
    - finish: { job: first }
    - finish: { job: next }

  a denial that is in flight during a reset is not shared with a new job:
    - open: { url: [counted] }
    - { check: { policy: api, cost: 2 }, expect: { allowed: true } }
    - service: withhold
    - schedule: { job: first, policy: api, maxWaitMs: 60000 }
    - { withheld: {}, eventually: true, expect: { count: 1 } }
    - direct: { reset: { policy: api } }
    - schedule: { job: next, policy: api, maxWaitMs: 60000 }
    - { peek: { policy: api }, expect: { allowed: true } }
    - service: answer
    - { job: { job: first }, eventually: true, expect: { allowed: false } }
    - { job: { job: next }, eventually: true, expect: { allowed: /./ } }
    - { job: { job: next }, expect: { allowed: true } }
    - finish: { job: next }

  a new job asks again if the pool gives it a denial from before its arrival:
    - open: { url: [counted] }
    # Two allowed jobs open the window for two calls. The third is denied by a block.
    - service: withhold
    - schedule: { job: first, policy: api, plan: pro }
    - { withheld: {}, eventually: true, expect: { count: 1 } }
    - schedule: { job: second, policy: api, plan: pro }
    - { peek: { policy: api, plan: pro }, expect: { allowed: true } }
    - service: answerSoFar
    - { withheld: {}, eventually: true, expect: { count: 1 } }
    - schedule: { job: third, policy: api, plan: pro }
    - block: { policy: api, durationMs: 3600000 }
    - service: answerSoFar
    - { withheld: {}, eventually: true, expect: { count: 1 } }
    - unblock: { policy: api }
    - schedule: { job: next, policy: api, plan: pro, maxWaitMs: 60000 }
    - { withheld: {}, eventually: true, expect: { count: 2 } }
    - service: answer
    - { job: { job: next }, eventually: true, expect: { allowed: /./ } }
    - { job: { job: next }, expect: { allowed: true } }
    - finish: { job: first }
    - finish: { job: second }
    - finish: { job: third }
    - finish: { job: next }

  a job does not wait behind one with another plan:
    - open: { url: [counted] }
    - { check: { policy: api, cost: 2 }, expect: { allowed: true } }
    - schedule: { job: first, policy: api }
    - { sent: { method: reserve, atLeast: 1 }, eventually: true }
    - schedule: { job: late, policy: api, maxWaitMs: 72000000 }
    - { job: { job: late }, eventually: true, expect: { allowed: false } }
    - schedule: { job: pro, policy: api, plan: pro, maxWaitMs: 72000000 }
    - { job: { job: pro }, eventually: true, expect: { allowed: true } }
    - finish: { job: pro }
    - cancel: { job: first }

  a job does not wait behind one that lacks another unit:
    - open: { url: [counted] }
    - { check: { policy: tokens, cost: { tokens: 100 } }, expect: { allowed: true } }
    - schedule: { job: first, policy: tokens, cost: { tokens: 1 } }
    - { sent: { method: reserve, atLeast: 2 }, eventually: true, expect: { waiter.waitsFor: tokens } }
    - schedule: { job: free, policy: tokens, cost: { tokens: 0 } }
    - { job: { job: free }, eventually: true, expect: { allowed: true } }
    - finish: { job: free }
    - cancel: { job: first }

  a job whose turn lies beyond its maxWait is denied at once, and reported:
    - open: { url: [counted] }
    - { check: { policy: hourly }, expect: { allowed: true } }
    - schedule: { job: first, policy: hourly }
    - { sent: { method: reserve, atLeast: 1 }, eventually: true }
    # Its turn comes in two hours. It then leaves that turn to the next job.
    - schedule: { job: late, policy: hourly, maxWaitMs: 5400000 }
    - { job: { job: late }, eventually: true, expect: { allowed: false, limitName: rate } }
    - { sent: { method: reserve, having: deniedBy }, expect: { waiter.deniedBy: rate, waiter.turnMs: '/^7\d{6}\b/' } }
    - schedule: { job: patient, policy: hourly, maxWaitMs: 9000000 }
    - schedule: { job: last, policy: hourly, maxWaitMs: 5400000 }
    - { job: { job: last }, eventually: true, expect: { allowed: false } }
    - { job: { job: patient }, expect: { allowed: null } }
    - { usage: { policy: hourly }, expect: { limits.0.remaining: 10, limits.1.held: 0 } }
    - cancel: { job: patient }
    - cancel: { job: first }

  a job takes nothing while it waits for a leaky bucket, and a cancelled job makes room:
    - open: { url: [counted] }
    - { check: { policy: hourly }, expect: { allowed: true } }
    - schedule: { job: first, requests: [{ policy: many }, { policy: hourly }] }
    - { sent: { method: reserve, atLeast: 2 }, eventually: true }
    - schedule: { job: second, requests: [{ policy: api }, { policy: hourly }] }
    - schedule: { job: third, policy: hourly }
    - schedule: { job: impatient, policy: hourly, maxWaitMs: 200 }
    - { job: { job: impatient }, eventually: true, expect: { allowed: false, limitName: rate } }
    - { usage: { policy: hourly }, expect: { limits.0.remaining: 10, limits.1.held: 0 } }
    - cancel: { job: third }
    - { job: { job: third }, eventually: true, expect: { error: /cancel/ } }
    - cancel: { job: first }
    - { job: { job: first }, eventually: true, expect: { error: /cancel/ } }
    - usage: { requests: [{ policy: many }, { policy: api }, { policy: hourly }] }
      expect: { 0.limits.0.remaining: 1000, 1.limits.0.held: 0, 2.limits.0.remaining: 10 }
    - reset: { policy: hourly }
    - { job: { job: second }, eventually: true, expect: { allowed: true } }
    - finish: { job: second }

  a job whose key is blocked while it waits goes on waiting, unless the block is too long:
    - open: { url: [counted] }
    - { check: { requests: [{ policy: spaced }, { policy: spaced, key: banned }] }, expect: { allowed: true } }
    - schedule: { job: paused, policy: spaced, maxWaitMs: 600000 }
    - schedule: { job: banned, policy: spaced, key: banned, maxWaitMs: 600000 }
    - { sent: { method: reserve, atLeast: 2 }, eventually: true }
    - block: { policy: spaced, durationMs: 4000 }
    - block: { policy: spaced, key: banned, durationMs: 3600000 }
    - { job: { job: paused }, eventually: true, expect: { allowed: true } }
    - { usage: { policy: spaced }, expect: { blocked: false } }
    - { job: { job: banned }, eventually: true, expect: { allowed: false, limitName: blocked } }
    - { usage: { policy: spaced, key: banned }, eventually: true, expect: { limits.1.held: 0 } }
    - finish: { job: paused }

  a small job does not overtake a large one, and an exhausted key holds up no other key:
    - open: { url: [counted] }
    - { check: { policy: api }, expect: { remaining: 1 } }
    - schedule: { job: large, requests: [{ policy: many }, { policy: api, cost: 2 }] }
    - { sent: { method: reserve, atLeast: 2 }, eventually: true }
    - schedule: { job: small, policy: api }
    - schedule: { job: other, requests: [{ policy: many }, { policy: user }] }
    - { job: { job: other }, eventually: true, expect: { allowed: true } }
    - { job: { job: small }, expect: { allowed: null } }
    - cancel: { job: large }
    - { job: { job: small }, eventually: true, expect: { allowed: true } }
    - finish: { job: small }
    - finish: { job: other }

  with a maxWait of 0, all jobs that fit are allowed:
    - open: { url: [slow] }
    - schedule: { job: first, policy: api, maxWaitMs: 0 }
    - schedule: { job: second, policy: api, maxWaitMs: 0 }
    - { job: { job: first }, eventually: true, expect: { allowed: true } }
    - { job: { job: second }, eventually: true, expect: { allowed: true } }
    - schedule: { job: third, policy: api, maxWaitMs: 0 }
    - { job: { job: third }, eventually: true, expect: { allowed: false } }
    - finish: { job: first }
    - finish: { job: second }

  jobs do not wait for each other while their limit has room:
    - open: { url: [gathering] }
    - scheduleMany: { count: 24, each: [{ policy: many }] }
    - { outcomes: {}, eventually: true, expect: { allowed: 24 } }
    - inFlight: { atLeast: 4 }
    - { usage: { policy: many }, eventually: true, expect: { limits.0.used: 24 } }

  jobs with different costs call at once:
    - open: { url: [gathering] }
    - scheduleMany: { count: 24, each: [{ policy: tokens, cost: { tokens: 1 } }, { policy: tokens, cost: { tokens: 3 } }] }
    - { outcomes: {}, eventually: true, expect: { allowed: 24 } }
    - inFlight: { atLeast: 4 }
    - { usage: { policy: tokens }, eventually: true, expect: { limits.1.used: 48 } }

  lists with permits call at once:
    - open: { url: [gathering] }
    - scheduleMany:
        count: 24
        each:
          - requests: [{ policy: pool }, { policy: many, key: odd }]
          - requests: [{ policy: pool }, { policy: many, key: even }]
    - { outcomes: {}, eventually: true, expect: { allowed: 24 } }
    - inFlight: { atLeast: 4 }
    - { usage: { policy: pool }, eventually: true, expect: { limits.0.held: 0 } }

  jobs under a leaky bucket call at once if its gap is shorter than a round trip:
    - open: { url: [gathering] }
    - scheduleMany: { count: 24, each: [{ policy: steady }] }
    - { outcomes: {}, eventually: true, expect: { allowed: 24 } }
    - inFlight: { atLeast: 2 }

  jobs beyond the room do not call:
    - open: { url: [gathering] }
    - scheduleMany: { count: 40, each: [{ policy: dozen }] }
    - { outcomes: {}, eventually: true, expect: { allowed: 12, waiting: 28 } }
    - inFlight: { atLeast: 2, atMost: 7 }
    - close: { timeoutMs: 600000 }
    - { outcomes: {}, eventually: true, expect: { allowed: 12, waiting: 0 } }

  close returns the permits of all calls in flight:
    - open: { url: [gathering] }
    - scheduleMany: { count: 100, each: [{ policy: pool }] }
    - { inFlight: { atLeast: 4 }, eventually: true }
    - close: { timeoutMs: 600000 }
    - { closed: {}, eventually: true, expect: { closed: true } }
    - { outcomes: {}, eventually: true, expect: { waiting: 0 } }
    - open: {}
    - { usage: { policy: pool }, eventually: true, expect: { limits.0.held: 0 } }

  a job waits for the end of an outage if its policy denies:
    - open: { url: [counted] }
    - { ping: {}, expect: {} }
    - service: cut
    - schedule: { job: patient, policy: closed }
    - { sent: { method: reserve }, eventually: true }
    - service: mend
    - { job: { job: patient }, eventually: true, expect: { allowed: true, source: local } }
    - finish: { job: patient }

  close ends the jobs that wait, and waits for those that run:
    - open: { url: [counted] }
    - schedule: { job: running, policy: hourly }
    - { job: { job: running }, eventually: true, expect: { allowed: true } }
    - schedule: { job: delayed, policy: hourly }
    - { sent: { method: reserve, atLeast: 2 }, eventually: true }
    - schedule: { job: queued, policy: hourly }
    - close: { timeoutMs: 600000 }
    - { job: { job: delayed }, eventually: true, expect: { error: /closed/ } }
    - { job: { job: queued }, eventually: true, expect: { error: /closed/ } }
    - schedule: { job: new, policy: many }
    - { job: { job: new }, eventually: true, expect: { error: /closed/ } }
    - { usage: { policy: hourly }, eventually: true, expect: { limits.1.held: 1 } }
    - { closed: {}, expect: { closed: false } }
    - finish: { job: running }
    - { closed: {}, eventually: true, expect: { closed: true } }
    - open: {}
    - { usage: { policy: hourly }, expect: { limits.1.held: 0 } }

  close releases the permit of a job that outlasts its timeout:
    - open: {}
    - schedule: { job: endless, policy: jobs }
    - { job: { job: endless }, eventually: true, expect: { allowed: true } }
    - close: { timeoutMs: 200 }
    - { closed: {}, eventually: true, expect: { closed: true } }
    - open: {}
    - { peek: { policy: jobs }, expect: { allowed: true } }
    - finish: { job: endless }

  a job and a response keep their permits beyond the ttl:
    - open: { url: [counted] }
    - serve: { policy: brief }
    - { get: { path: /hold }, expect: { status: 200 } }
    - schedule: { job: long, policy: brief }
    - { sent: { method: extend, atLeast: 8 }, eventually: true }
    - { get: {}, expect: { status: 429 } }
    - { peek: { policy: brief }, expect: { allowed: false } }
    - release: {}
    - finish: { job: long }
    - { get: {}, eventually: true, expect: { status: 200 } }
    - { peek: { policy: brief }, eventually: true, expect: { allowed: true } }

  a settlement is sent again until the service answers:
    - open: { url: [counted] }
    - { reserve: { policy: tokens, cost: { tokens: 80 } }, expect: { allowed: true } }
    - service: cut
    - { settle: { used: { tokens: 30 } }, expect: { settled: false, pending: true } }
    - service: mend
    - { usage: { policy: tokens }, eventually: true, expect: { limits.1.used: 30, limits.1.held: 0 } }

  a pending settlement that is a mistake still releases its permit:
    - open: { url: [counted] }
    - { reserve: { policy: jobs }, expect: { allowed: true } }
    - service: cut
    - { settle: { used: { misspelt: 30 } }, expect: { settled: false, pending: true } }
    - service: mend
    - { peek: { policy: jobs }, eventually: true, expect: { allowed: true, source: local } }

  during an outage, a list is still decided as one, and no usage is invented:
    - open: { url: [counted] }
    - { ping: {}, expect: {} }
    - service: cut
    - { check: { requests: [{ policy: shared }, { policy: closed }] }, expect: { allowed: false, source: fail-closed } }
    - { check: { requests: [{ policy: shared, cost: 2 }, { policy: open }] }, expect: { allowed: true } }
    - { check: { requests: [{ policy: shared, key: other }, { policy: shared }] }, expect: { allowed: false } }
    - { peek: { policy: shared, key: other, cost: 2 }, times: 2, expect: { allowed: true, source: fallback } }
    - { check: { policy: open, cost: 6, limits: *own }, expect: { allowed: true, source: fail-open } }
    - { check: { policy: closed, cost: 6, limits: *own }, expect: { allowed: false, retryAfterMs: 1000 } }
    - { usage: { policy: api }, expect: { error: /unavailable/ } }
    - { refund: { policy: open }, expect: { error: /unavailable/ } }
    - { reset: { policy: open }, expect: { error: /unavailable/ } }
    - { block: { policy: api, durationMs: 1000 }, expect: { error: /unavailable/ } }

  a mistake is an error, and no outage:
    - open: { token: only-checks }
    - { check: { policy: api }, expect: { allowed: true } }
    - { check: { policy: api, cost: -1 }, times: 6, expect: { error: /cost/ } }
    - { check: { policy: api, plan: pro }, times: 6, expect: { error: /choose/ } }
    - { reserve: { policy: api }, times: 6, expect: { error: /reserve/ } }
    - { check: { policy: misspelt }, times: 6, expect: { error: /misspelt/ } }
    - { check: { policy: api }, expect: { source: local, remaining: 0 } }
    - { warnings: {}, expect: { count: 0 } }

  a request that would limit nothing is rejected with the remedy:
    - open: {}
    - { check: { policy: jobs }, expect: { error: /reserve and settle/ } }
    - { check: { policy: api, cost: { tokens: 5 } }, expect: { error: /set the unit/ } }

  an odd key neither opens the circuit nor escapes its limit:
    - open: {}
    - { check: { policy: api, key: "" }, times: 6, expect: { error: /key/ } }
    - { check: { policy: api, key: x }, repeatKey: 600000, times: 6, expect: { error: /key/ } }
    - { check: { policy: api, key: "\x01", cost: 2 }, repeatKey: 65536, expect: { allowed: true, source: local } }
    - { check: { policy: api, key: "\x01" }, repeatKey: 65536, times: 6, expect: { allowed: false, source: local } }
    - { check: { policy: api, key: "\"\\\r\n\0\ud800é😀", cost: 2 }, expect: { allowed: true, source: local } }
    - { check: { policy: api, key: "\"\\\r\n\0\ud800é😀" }, times: 6, expect: { allowed: false, source: local } }
    - { warnings: {}, expect: { count: 0 } }

  a burst neither switches the limit off nor denies other keys:
    - open: { url: [slow], timeoutMs: 2000 }
    - { check: { policy: api, cost: 2 }, expect: { allowed: true } }
    - { burst: { policy: api, count: 2000, others: 50 }, expect: { allowed: 50 } }
    - { warnings: {}, expect: { count: 0 } }

  concurrent reservations share requests, and so do their settlements:
    - open: { url: [counted] }
    - { ping: {}, expect: {} }
    - { burst: { policy: jobs, count: 32, others: 32, reserves: true }, expect: { allowed: 32 } }
    # There are 64 calls. Go batches by time, so its count varies. Python's blocking client sends each call alone.
    - calls: { atMost: 16, except: python-wsgi }
    - { burst: { policy: jobs, count: 32, others: 32, reserves: true }, expect: { allowed: 32 } }

  large calls at the same time do not exceed the size of a request:
    - open: {}
    - { burst: { policy: api, key: k, count: 40 }, repeatKey: 65536, expect: { allowed: 2 } }
    - { burst: { policy: api, key: k, count: 100 }, repeatKey: 15000, expect: { allowed: 2 } }

  calls pass through Envoy:
    - open: { url: [envoy] }
    - &burst { burst: { policy: api, count: 100 }, expect: { allowed: 2 } }
    - &denials { check: { policy: api }, times: 7, expect: { allowed: false, source: local } }

  calls pass through nginx, which closes a connection after three requests:
    - open: { url: [nginx] }
    - *burst
    - *denials

  calls pass through nginx with chunks:
    - open: { url: [nginx-chunked] }
    - *burst
    - *denials

  calls pass through nginx if only the end of the connection ends a response:
    - open: { url: [nginx-unframed] }
    - *burst
    - *denials

  calls pass through nginx with TLS:
    - open: { url: [nginx-tls], ca: certificate.pem }
    - *burst
    - *denials

  a token that was never accepted is an error:
    - open: { token: wrong }
    - { check: { policy: api }, times: 7, expect: { error: /rejects the client .HTTP 401/ } }
    - { ping: {}, expect: { error: /401/ } }
    - serve: { policy: api }
    - { get: {}, expect: { status: 500 } }

  TLS with a private authority and a client certificate:
    - open: { url: [secure], token: null, ca: certificate.pem, cert: callers/shop.pem, key: callers/key.pem }
    - { check: { policy: api }, expect: { allowed: true, source: local } }
    - { burst: { policy: api, count: 100 }, expect: { allowed: 1 } }
    - open: { url: [secure], ca: certificate.pem }
    - { check: { policy: api }, expect: { error: /401/ } }

  a client that has never had an answer denies, unless its option allows:
    - open: { url: [dead] }
    - { check: { policy: open }, times: 3, expect: { allowed: false, source: fail-closed, retryAfterMs: 1000 } }
    - { ping: {}, expect: { error: /unavailable/ } }
    - { warnings: {}, expect: { count: 1 } }
    - serve: { policy: api }
    - { get: {}, expect: { status: 503, retry-after: "1" } }
    - open: { url: [dead], onServiceFailure: local }
    - { reserve: { policy: api }, expect: { allowed: false, source: fail-closed } }
    - open: { url: [dead], onServiceFailure: allow }
    - { check: { policy: closed }, expect: { allowed: true, source: fail-open } }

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

  the timeout covers the whole response:
    - open: { url: [endless], timeoutMs: 200, onServiceFailure: allow }
    - { check: { policy: open }, expect: { source: fail-open } }

  a call that was not carried out goes to the next endpoint:
    - open: { url: [dead, secure, stranger-401, service] }
    - { reserve: { policy: jobs }, expect: { allowed: true, source: local } }
    - { settle: {}, expect: { settled: true } }
    - { warnings: {}, expect: { count: 3 } }

  a ping reaches the second endpoint if the first is silent, and so do the checks after it:
    - open: { url: [counted, service], timeoutMs: 2000 }
    - service: hang
    - { ping: {}, expect: {} }
    - { check: { policy: many }, expect: { source: local, remaining: 999 } }
    - { seen: {}, expect: { probe: true, call: null } }

  a call whose answer is lost is never sent again:
    - open: { url: [lossy, service], onServiceFailure: allow }
    - { check: { policy: open }, expect: { allowed: true, source: fail-open } }
    - { check: { policy: open }, expect: { allowed: true, source: local, remaining: 0 } }

  a reservation whose answer is lost is cancelled if the fallback denies it:
    - open: { url: [counted] }
    - { ping: {}, expect: {} }
    - service: disconnect
    - { reserve: { policy: work, cost: 100 }, expect: { allowed: false, source: fail-closed } }
    - { sent: { method: settle, having: answer is lost }, eventually: true }
    - open: {}
    - { usage: { policy: work }, eventually: true, expect: &nothing { limits.0.remaining: 1000, limits.1.remaining: 1000 } }

  a reservation that arrives after its cancellation takes nothing:
    - open: { url: [counted] }
    - { ping: {}, expect: {} }
    - service: delay
    - { reserve: { policy: work, cost: 100 }, expect: { allowed: false, source: fail-closed } }
    - { sent: { method: settle, having: after its cancellation }, eventually: true }
    - service: deliver
    - { usage: { policy: work }, expect: *nothing }
    - { reserve: { policy: work, cost: 100 }, expect: { allowed: true, remaining: 900 } }

  a late reservation whose work has run is charged, and holds no permit:
    - open: { url: [counted] }
    - { ping: {}, expect: {} }
    - service: delay
    - { reserve: { policy: open-work, cost: 100 }, expect: { allowed: true, source: fail-open } }
    - { sent: { method: settle, having: work has run }, eventually: true }
    - service: deliver
    - { usage: { policy: open-work }, expect: { limits.0.used: 100, limits.0.held: 0, limits.1.remaining: 1000 } }

  a lost reservation gets the true cost of the one that the fallback has counted:
    - open: { url: [counted] }
    - { ping: {}, expect: {} }
    - service: delay
    - { reserve: { policy: local-work, cost: 100 }, expect: { allowed: true, source: fallback } }
    - service: deliver
    - { settle: { used: 30 }, expect: { settled: true } }
    - { usage: { policy: local-work }, eventually: true, expect: { limits.0.used: 30, limits.1.remaining: 1000 } }

  the service extends and settles its reservation, even if the fallback holds the same id:
    - open: { url: [counted] }
    - { ping: {}, expect: {} }
    - service: cut
    - { reserve: { policy: local-work, cost: 800, id: repeated }, expect: { allowed: true, source: fallback } }
    - service: mend
    - { reserve: { policy: local-work, cost: 800, id: repeated }, expect: { allowed: true, source: local } }
    - { extend: {}, expect: { extended: true } }
    - { sent: { method: extend, having: holds the same id } }
    - { settle: { used: 10 }, expect: { settled: true } }
    - { usage: { policy: local-work }, expect: { limits.0.used: 10, limits.0.held: 0 } }

  a frozen service opens the circuit, and closes it when it thaws:
    - open: { url: [counted], timeoutMs: 500 }
    - { check: { policy: many }, eventually: true, expect: { source: local } }
    - service: freeze
    # On a starved machine, a client may take a timeout for its own overload, and deny.
    - { check: { policy: open }, eventually: true, times: 5, expect: { source: fail-open } }
    - { check: { policy: closed }, times: 40, expect: { allowed: false, source: fail-closed } }
    - calls: { atMost: 7, plusEachSecond: 1 }
    - { check: { policy: open }, expect: { allowed: true, source: fail-open } }
    - { warnings: {}, expect: { count: 1 } }
    - service: thaw
    - { check: { policy: many }, eventually: true, times: 10, expect: { source: local } }

  the second endpoint decides every check while the first one hangs:
    - open: { url: [counted, service] }
    - { ping: {}, expect: {} }
    - service: cut
    - { check: { policy: many }, times: 5 }
    - service: hang
    - { seen: {}, eventually: true, expect: { probe: true } }
    - { check: { policy: many }, times: 20, expect: { source: local } }
    - { seen: {}, expect: { call: null } }

  no check waits for an endpoint whose circuit is open:
    - open: { url: [counted] }
    - { ping: {}, expect: {} }
    - service: cut
    - { check: { policy: many }, times: 5 }
    - service: hang
    - { seen: {}, eventually: true, expect: { probe: true } }
    # On a starved machine, the probe may have been so late that one call replaces it.
    - { ping: {}, expect: { error: /unavailable/ } }
    - { check: { policy: many }, times: 20, expect: { source: fallback } }
    - { seen: {}, expect: { call: null } }

  an idle client notices the recovery, so its next burst is limited:
    - open: { url: [counted] }
    - { ping: {}, expect: {} }
    - service: cut
    - { check: { policy: open }, times: 5, expect: { source: fail-open } }
    - service: mend
    - { seen: {}, eventually: true, expect: { probe: true } }
    # The answer to the probe may still be on its way.
    - { ping: {}, eventually: true, expect: {} }
    - { burst: { policy: api, count: 100 }, expect: { allowed: 2 } }

  a timeout resets the connection, so that the kernel stops sending the call:
    - open: { url: [counted], timeoutMs: 200 }
    - service: hang
    - check: { policy: api }
    - { seen: {}, eventually: true, expect: { reset: true } }

  each policy gives its own answer while the service is dead:
    - open: {}
    - { reserve: { policy: tokens, key: early, cost: { tokens: 1 } }, expect: { source: local } }
    - service: kill
    - { settle: {}, expect: { settled: false } }
    - { check: { policy: open }, times: 6, expect: { allowed: true, source: fail-open } }
    - { check: { policy: open, cost: 3 }, expect: { allowed: true, source: fail-open } }
    - { check: { policy: closed, cost: 3 }, expect: { allowed: false, retryAfterMs: null } }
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
    - { peek: { policy: jobs }, times: 2, expect: { allowed: true } }
    - { reserve: { policy: jobs }, expect: { allowed: true, source: fallback } }
    - { peek: { policy: jobs }, expect: { allowed: false } }
    - { settle: {}, expect: { settled: true } }
    - { peek: { policy: jobs }, expect: { allowed: true } }
    - { check: { policy: misspelt }, expect: { error: /misspelt/ } }
    - { check: { policy: api, plan: misspelt }, expect: { error: /misspelt/ } }
    - { check: { policy: api, key: "" }, expect: { error: /key/ } }
    - { check: { policy: api, cost: -1 }, expect: { error: /cost/ } }
    - serve: { policy: closed }
    - get: { forwardedFor: 192.0.2.1 }
      expect:
        status: 503
        retry-after: "1"
        content-type: /^application\/problem\+json/
        body:
          type: https://iana.org/assignments/http-problem-types#temporary-reduced-capacity
          title: Request cannot be satisfied due to temporary server capacity constraints
          status: 503
          detail: The rate limiter is temporarily unavailable. Try again in 1 second.
    - serve: { policy: shared }
    - { get: { forwardedFor: 192.0.2.1 }, times: 2, expect: { status: 200 } }
    - get: { forwardedFor: 192.0.2.1 }
      expect:
        status: 429
        retry-after: /^43\d{3}$/
        body: &exceeded
          type: https://iana.org/assignments/http-problem-types#quota-exceeded
          title: Request cannot be satisfied as assigned quota has been exceeded
          status: 429
          detail: Quota exceeded. Try again in 12 hours.
          violated-policies: [daily]
    - { warnings: {}, expect: { count: 1 } }
    - service: start
    - { check: { policy: closed }, eventually: true, expect: { allowed: true, source: local } }

  by default, a client counts in an outage:
    - open: { url: [counted] }
    - { ping: {}, expect: {} }
    - service: cut
    - { check: { policy: api }, times: 2, expect: { allowed: true, source: fallback } }
    - { check: { policy: api }, times: 20, expect: { allowed: false, source: fallback } }

  a denial holds in an outage, for the same limits and any cost above the remaining units:
    - open: { url: [counted] }
    - { check: { policy: api, cost: 2 }, expect: { allowed: true } }
    - { check: { policy: api }, expect: { allowed: false, source: local } }
    - { check: { policy: open, cost: 2 }, expect: { allowed: true } }
    - { reserve: { requests: [{ policy: many }, { policy: open, cost: 2 }] }, expect: { allowed: false } }
    - { check: { policy: tokens, cost: { tokens: 90 } }, expect: { allowed: true } }
    - { check: { policy: tokens, cost: { tokens: 50 } }, expect: { allowed: false } }
    - service: cut
    - check: { policy: api }
      times: 20
      expect: { allowed: false, source: cache, limitName: daily, limit: 2, retryAfterMs: '/^43\d{6}$/' }
    - { reserve: { policy: api, cost: 2 }, expect: { allowed: false, source: cache } }
    - { check: { policy: api, cost: 0 }, expect: { allowed: true } }
    - { check: { policy: api, plan: pro }, expect: { allowed: true } }
    - { check: { policy: api, key: other }, expect: { allowed: true } }
    - { check: { policy: open, cost: 2 }, expect: { allowed: false, source: cache } }
    - { check: { policy: open }, expect: { allowed: false, source: cache } }
    - { check: { policy: tokens, cost: { tokens: 60 } }, expect: { allowed: false, source: cache } }
    - { check: { policy: tokens, cost: { tokens: 11 } }, expect: { allowed: false, source: cache } }
    - { check: { policy: tokens, cost: { tokens: 10 } }, expect: { allowed: true } }
    - { check: { requests: [{ policy: dozen }, { policy: api }] }, expect: { allowed: false, source: cache } }
    - { check: { policy: dozen }, expect: { allowed: true, remaining: 11 } }

  an allowed request drops a denial only if it shows room for the denied cost:
    - open: { url: [counted] }
    - { check: { policy: api }, times: 3 }
    - { check: { policy: api, cost: 0 }, expect: { allowed: true } }
    - { check: { policy: dozen, cost: 8 }, times: 2 }
    - { check: { policy: dozen, cost: 3 }, expect: { allowed: true, remaining: 1 } }
    - { check: { policy: api, key: upgraded }, times: 3 }
    - { check: { policy: api, key: upgraded, plan: pro, cost: 0 }, expect: { allowed: true, remaining: 2 } }
    - service: cut
    - { check: { policy: api }, expect: { allowed: false, source: cache } }
    - { check: { policy: dozen, cost: 2 }, expect: { allowed: false, source: cache, remaining: 1 } }
    - { check: { policy: dozen }, expect: { allowed: true, source: fallback } }
    - { check: { policy: api, key: upgraded }, expect: { source: fallback } }

  a block holds in an outage, whoever has made it:
    - open: { url: [counted] }
    - { check: { policy: guarded, key: banned }, expect: { allowed: false } }
    - { block: { policy: api, durationMs: 3600000 }, expect: {} }
    - { block: { policy: api, durationMs: 1 }, expect: {} }
    - { block: { policy: trial, durationMs: 3600000 }, expect: {} }
    - service: cut
    - check: { policy: guarded, key: banned }
      times: 20
      expect: { allowed: false, source: cache, limitName: blocked, retryAfterMs: null }
    - { refund: { policy: api }, expect: { source: fallback } }
    - check: { policy: api, plan: pro }
      expect: { allowed: false, source: cache, limitName: blocked, retryAfterMs: '/^3[56]\d{5}$/' }
    - { check: { policy: trial }, expect: { allowed: true } }

  a denial that has ended does not return in an outage:
    - open: { url: [counted] }
    - { check: { policy: api, key: refunded }, times: 3 }
    - { refund: { policy: api, key: refunded }, expect: { remaining: 1 } }
    - { check: { policy: api, key: cleared }, times: 3 }
    - { reset: { policy: api, key: cleared }, expect: {} }
    - { block: { policy: api, key: pardoned, durationMs: 3600000 }, expect: {} }
    - { unblock: { policy: api, key: pardoned }, expect: {} }
    - { check: { policy: api, key: upgraded }, times: 3 }
    - { check: { policy: api, key: upgraded, plan: pro }, expect: { allowed: true } }
    - { reserve: { policy: jobs }, expect: { allowed: true } }
    - { peek: { policy: jobs }, expect: { allowed: false } }
    - { settle: {}, expect: { settled: true } }
    - { check: { policy: paced }, eventually: true, expect: { allowed: false } }
    - service: cut
    - { peek: { policy: jobs }, expect: { allowed: true } }
    - { check: { policy: api, key: refunded }, expect: { allowed: true } }
    - { check: { policy: api, key: cleared }, expect: { allowed: true } }
    - { check: { policy: api, key: pardoned }, expect: { allowed: true } }
    - { check: { policy: api, key: upgraded }, expect: { source: fallback } }
    - { check: { policy: api, key: upgraded, plan: pro }, expect: { allowed: true } }
    - { check: { policy: paced }, eventually: true, expect: { allowed: true, source: fallback } }

  local counts on from the last answer, and the service gets the units:
    - open: { url: [counted], token: only-checks }
    - { check: { policy: billed, cost: 990 }, expect: { limitName: month, remaining: 10 } }
    - { check: { policy: sliding, cost: 990 }, expect: { remaining: 10 } }
    - service: refuse
    - { check: { policy: billed }, times: 10, expect: { allowed: true, source: fallback, limitName: month } }
    - { check: { policy: billed }, times: 3, expect: { allowed: false, source: fallback, limitName: month } }
    - { check: { policy: sliding, cost: 10 }, expect: { allowed: true, source: fallback } }
    - { check: { policy: sliding }, expect: { allowed: false, source: fallback } }
    - { check: { policy: metered }, times: 4, expect: { allowed: true } }
    - { usage: { policy: billed }, expect: { error: /lacks units/ } }
    - service: mend
    - { ping: {}, eventually: true, expect: {} }
    # The first reading already has them.
    - usage: { requests: [{ policy: billed }, { policy: sliding }, { policy: metered }] }
      expect: { 0.limits.0.used: 1000, 0.limits.1.used: 1000, 1.limits.0.used: 1000, 2.limits.0.used: 4 }

  in an outage, each unit of a sliding limit counts for the whole window:
    - open: { url: [counted] }
    - { check: { policy: api }, expect: { allowed: true } }
    - service: refuse
    - { check: { policy: daily-window }, times: 4, expect: { allowed: true, source: fallback } }
    - { check: { policy: daily-window }, expect: { allowed: false, retryAfterMs: '/^86\d{6}$/' } }
    - { refund: { policy: daily-window }, expect: {} }
    - { check: { policy: daily-window }, expect: { allowed: true, remaining: 0 } }
    - { check: { policy: daily-log, cost: 4 }, expect: { allowed: true, source: fallback } }
    - { check: { policy: daily-log }, expect: { allowed: false, retryAfterMs: '/^86\d{6}$/' } }
    - { check: { policy: brief-window }, expect: { allowed: true, source: fallback } }
    - { check: { policy: brief-window }, eventually: true, expect: { allowed: true, source: fallback } }

  an answer carries every limit of its key:
    - open: { url: [counted] }
    - { check: { policy: model, cost: { tokens: 7000 } }, times: 1, expect: { limitName: tokens } }
    - { check: { policy: model, cost: { tokens: 1000 } }, times: 2, expect: { limitName: tokens } }
    - service: refuse
    - { check: { policy: model, cost: { tokens: 1001 } }, expect: { allowed: false, limitName: tokens } }
    - { check: { policy: model, cost: { tokens: 1 } }, times: 2, expect: { allowed: true } }
    - { check: { policy: model, cost: { tokens: 1 } }, expect: { allowed: false, limitName: calls } }
    - { check: { policy: model, plan: pro }, expect: { allowed: true, remaining: 44 } }
    - service: mend
    - { usage: { policy: model, plan: pro }, eventually: true, expect: { limits.0.used: 6 } }

  an override that raises two limits holds in an outage:
    - open: { url: [counted] }
    - { check: { policy: model, key: large, cost: { tokens: 4000 } }, expect: { allowed: true } }
    - service: refuse
    - { check: { policy: model, key: large, cost: { tokens: 4000 } }, times: 100, expect: { allowed: true } }
    - { check: { policy: model, key: large, cost: { tokens: 4000 } }, expect: { allowed: false, limit: 101 } }
    - service: mend
    - { usage: { policy: model, key: large }, eventually: true, expect: { limits.0.used: 101, limits.1.used: 404000 } }

  local counts a key against the limits that its last answer has shown:
    - open: { url: [counted] }
    - { check: { policy: guarded, key: paying }, expect: { limit: 4 } }
    - { check: { policy: guarded, key: partner }, expect: { allowed: true } }
    - { check: { policy: guarded, key: paying-too-much }, times: 5 }
    - { check: { policy: guarded }, expect: { limit: 2 } }
    - { check: { policy: tiers, key: wordy, cost: { tokens: 2 } }, expect: { allowed: true } }
    - service: cut
    - { check: { policy: guarded, key: paying }, times: 2, expect: { allowed: true, source: fallback, limit: 4 } }
    - { reserve: { policy: tiers, key: wordy, cost: { tokens: 18 } }, expect: { allowed: true, source: fallback } }
    - { settle: { used: { tokens: 13 } }, expect: { settled: true } }
    - { check: { policy: tiers, key: wordy, cost: { tokens: 6 } }, expect: { allowed: false, limit: 20, remaining: 5 } }
    - { check: { policy: guarded, key: partner, cost: 50 }, expect: { allowed: true, source: fail-open } }
    - { check: { policy: guarded, key: paying-too-much }, expect: { allowed: false, source: cache } }
    - { check: { policy: guarded }, expect: { allowed: true, source: fallback } }
    - { reserve: { requests: [{ policy: guarded, key: paying }, { policy: jobs }] }, expect: { allowed: true } }
    - { peek: { policy: jobs }, expect: { allowed: false } }
    - { settle: {}, expect: { settled: true } }
    - { peek: { policy: jobs }, expect: { allowed: true } }
    - { check: { policy: guarded, key: paying }, expect: { allowed: false, source: fallback, limit: 4 } }
    - { refund: { policy: guarded, key: paying }, expect: { limit: 4, remaining: 1 } }

  an override's further limit counts too, and switches no other limit off:
    - open: { url: [counted] }
    - { check: { policy: tiers, key: throttled, cost: { tokens: 5 } }, expect: { limitName: throttle, remaining: 4 } }
    - { check: { policy: guarded, key: renamed }, expect: { limitName: contract, remaining: 5 } }
    - service: cut
    - { check: { policy: tiers, key: throttled, cost: { tokens: 5 } }, expect: { allowed: false, limitName: throttle } }
    - { check: { policy: tiers, key: throttled }, times: 2, expect: { allowed: true, source: fallback } }
    - { check: { policy: tiers, key: throttled }, expect: { allowed: false, limit: 3 } }
    - { check: { policy: guarded, key: renamed }, times: 5, expect: { allowed: true, source: fallback } }
    - { check: { policy: guarded, key: renamed }, expect: { allowed: false, limitName: contract, limit: 6 } }

  share divides the rest that the last answer has shown:
    - open: { url: [counted], expectedClients: 3 }
    - { check: { policy: split, cost: 990 }, expect: { remaining: 10 } }
    - service: refuse
    - { check: { policy: split }, times: 3, expect: { allowed: true, source: fallback } }
    - { check: { policy: split }, expect: { allowed: false, source: fallback } }
    - service: mend
    - { usage: { policy: split }, eventually: true, expect: { limits.0.used: 993 } }

  the service gets the refunds and the final costs of an outage:
    - open: { url: [counted] }
    - { check: { policy: billed, cost: 500 }, expect: { allowed: true } }
    - service: refuse
    - { check: { policy: billed, cost: 400 }, expect: { remaining: 100 } }
    - { refund: { policy: billed, cost: 600 }, expect: { remaining: 700 } }
    - { refund: { policy: billed, key: never used, cost: 5 }, expect: { source: fallback } }
    - { check: { policy: billed, cost: 7, id: repeated }, times: 2, expect: { allowed: true } }
    - { check: { requests: [{ policy: billed, cost: 3 }, { policy: many }], id: list }, times: 2, expect: { allowed: true } }
    - { reserve: { policy: model, cost: { tokens: 2000 } }, expect: { allowed: true, source: fallback } }
    - { settle: { used: { tokens: 9000 } }, expect: { settled: true } }
    - service: mend
    - { ping: {}, eventually: true, expect: {} }
    - { usage: { policy: model }, expect: { limits.0.used: 1, limits.1.used: 9000, limits.1.held: 0 } }
    - { check: { policy: billed, cost: 7, id: repeated }, expect: { allowed: true, source: fallback } }
    - { direct: { check: { policy: billed, cost: 7, id: repeated } }, expect: { allowed: true } }
    - { usage: { requests: [{ policy: billed }, { policy: many }] }, expect: { 0.limits.1.used: 310, 1.limits.0.used: 1 } }

  a list that the fallback has allowed counts once if it is repeated after the outage:
    - open: { url: [counted] }
    - { ping: {}, expect: {} }
    - service: refuse
    - &list-with-id
      check: { requests: [{ policy: billed, cost: 100 }, { policy: many }], id: list }
      expect: { allowed: true, source: fallback }
    - service: mend
    - { ping: {}, eventually: true, expect: {} }
    - { usage: { policy: billed }, expect: { limits.1.used: 100 } }
    - *list-with-id
    - { usage: { requests: [{ policy: billed }, { policy: many }] }, expect: { 0.limits.1.used: 100, 1.limits.0.used: 1 } }
    - { check: { requests: [{ policy: billed, cost: 100 }, { policy: many }], id: another }, expect: { source: local } }

  a list whose answer was lost is not owed if its retry cannot be sent:
    - open: { url: [counted] }
    - { ping: {}, expect: {} }
    - service: cut
    - *list-with-id
    - service: refuse
    - *list-with-id
    - service: mend
    - { ping: {}, eventually: true, expect: {} }
    # The service has not run the first call, but the client cannot know that.
    - { usage: { policy: billed }, expect: { limits.1.used: 0 } }

  a reservation that the fallback has settled counts once if it is repeated after the outage:
    - open: { url: [counted] }
    - { ping: {}, expect: {} }
    - service: refuse
    - { reserve: { policy: billed, cost: 100, id: job }, expect: { allowed: true, source: fallback } }
    - { settle: { used: 30 }, expect: { settled: true } }
    - service: mend
    - { ping: {}, eventually: true, expect: {} }
    # Python chooses the id of each reservation itself.
    - { reserve: { policy: billed, cost: 100, id: job }, except: python, expect: { allowed: true, source: fallback } }
    - { settle: { used: 30 }, except: python, expect: { settled: true } }
    - { usage: { policy: billed }, expect: { limits.1.used: 30, limits.1.held: 0 } }

  one id takes one unit in an outage, also if its first answers are lost:
    - open: { url: [counted] }
    - { ping: {}, expect: {} }
    - service: cut
    - { check: { policy: guesses, id: once }, times: 10, expect: { allowed: true, remaining: 4 } }
    - { check: { policy: guesses, id: twice }, expect: { allowed: true, remaining: 3 } }

  an id is forgotten after the policy's idTtl:
    - open: { url: [counted] }
    - { ping: {}, expect: {} }
    - service: refuse
    - { check: { policy: forgetful, id: once }, expect: { allowed: true, remaining: 1 } }
    - { check: { policy: forgetful, id: once }, eventually: true, expect: { allowed: true, remaining: 0 } }

  blockFor blocks a key in an outage:
    - open: { url: [counted] }
    - { ping: {}, expect: {} }
    - service: refuse
    - { check: { policy: guesses }, times: 5, expect: { allowed: true } }
    - { peek: { policy: guesses }, expect: { allowed: false, retryAfterMs: '/^\d{6}$/' } }
    - { check: { policy: guesses }, expect: { allowed: false, retryAfterMs: '/^86\d{6}$/' } }
    - { refund: { policy: guesses, cost: 5 }, expect: { source: fallback } }
    - { check: { policy: guesses }, times: 14, expect: { allowed: false, limitName: blocked } }
    - { check: { policy: guesses, key: another }, expect: { allowed: true } }

  neither held units nor a cost above the limit start a block in an outage:
    - open: { url: [counted] }
    - { ping: {}, expect: {} }
    - service: refuse
    - { check: { policy: guesses, cost: 6 }, expect: { allowed: false, retryAfterMs: null } }
    - { reserve: { policy: guesses, cost: 5 }, expect: { allowed: true } }
    - { check: { policy: guesses }, expect: { allowed: false } }
    - { settle: { used: 1 }, expect: { settled: true } }
    - { check: { policy: guesses }, expect: { allowed: true, remaining: 3 } }

  a leaky bucket delays requests in an outage, and its jobs wait for their turn:
    - open: { url: [counted] }
    - { ping: {}, expect: {} }
    - service: refuse
    - { check: { policy: queue }, expect: { allowed: true, delayMs: 0 } }
    - { check: { requests: [{ policy: queue }, { policy: once }] }, expect: { allowed: true, delayMs: '/^3[56]\d{5}(\.|$)/' } }
    - { check: { policy: queue }, expect: { allowed: false } }
    - scheduleMany: { count: 16, each: [{ policy: hourly }] }
    - { outcomes: {}, eventually: true, expect: { allowed: 1, waiting: 15 } }
    - { peek: { policy: hourly }, expect: { allowed: true, delayMs: '/^3[56]\d{5}(\.|$)/' } }
    - close: { timeoutMs: 600000 }
    - { outcomes: {}, eventually: true, expect: { allowed: 1, waiting: 0 } }

  16 jobs at 5 a second take 3 s in an outage:
    - open: { url: [counted] }
    - { ping: {}, expect: {} }
    - service: refuse
    - scheduleMany: { count: 16, each: [{ policy: five-a-second }] }
    - { outcomes: {}, eventually: true, expect: { allowed: 16 } }
    - elapsed: { atLeastMs: 3000 }

  a reset in an outage refunds only the units that the client has seen:
    - open: { url: [counted] }
    - { check: { policy: billed, cost: 500 }, expect: { allowed: true } }
    - service: refuse
    - { check: { policy: billed, cost: 400 }, expect: { remaining: 100 } }
    - { reset: { policy: billed }, expect: {} }
    - { reset: { policy: billed, key: never seen }, expect: { error: /unavailable/ } }
    - { check: { policy: billed, cost: 20 }, expect: { remaining: 980 } }
    - direct: { check: { policy: billed, cost: 300 } }
    - service: mend
    - { usage: { policy: billed }, eventually: true, expect: { limits.1.used: 320 } }
    # The period closes when the reset arrives, and all its units stay billed.
    - { usage: { policy: billed }, expect: { closedPeriods.0.used: 1220, closedPeriods.0.closedBy: reset } }

  a caller reports no more than its permissions allow:
    - open: { url: [counted], token: only-checks }
    - { check: { policy: billed, cost: 500 }, expect: { allowed: true } }
    - service: refuse
    - { check: { policy: billed, cost: 40 }, expect: { allowed: true } }
    - refund: { policy: billed, cost: 30 }
    - reset: { policy: billed }
    - service: mend
    - { usage: { policy: billed }, eventually: true, expect: { limits.1.used: 540 } }
    - open: { url: [counted], token: only-reserves }
    - { ping: {}, expect: {} }
    - service: refuse
    - { reserve: { policy: billed, cost: 100 }, expect: { allowed: true, source: fallback } }
    - service: mend
    - { ping: {}, eventually: true, expect: {} }
    - { settle: { used: 10 }, expect: { settled: true } }
    - { direct: { usage: { policy: billed } }, eventually: true, expect: { usages.0.limits.1.used: 550 } }

  a report whose answer is lost counts once:
    - open: { url: [counted] }
    - { ping: {}, expect: {} }
    - service: refuse
    - { check: { policy: billed }, times: 3, expect: { allowed: true, source: fallback } }
    - service: disconnect
    - service: mend
    - { sent: { method: report, having: answer is lost counts once, atLeast: 3 }, eventually: true }
    - service: reconnect
    - { usage: { policy: billed }, eventually: true, expect: { limits.1.used: 3 } }

  a check whose answer is lost is not reported, because the service may have charged it:
    - open: { url: [counted] }
    - { ping: {}, expect: {} }
    - service: disconnect
    - { check: { policy: billed, cost: 7 }, expect: { allowed: true, source: fallback } }
    - service: reconnect
    - { usage: { policy: billed }, expect: { limits.1.used: 7 } }

  close hands over the units of an outage, and the estimate of an open reservation:
    - open: { url: [counted] }
    - { ping: {}, expect: {} }
    - service: refuse
    - { check: { policy: billed }, times: 20, expect: { allowed: true, source: fallback } }
    - { reserve: { policy: billed, cost: 100 }, expect: { allowed: true, source: fallback } }
    - service: mend
    - close: { timeoutMs: 600000 }
    - { closed: {}, eventually: true, expect: { closed: true } }
    - { direct: { usage: { policy: billed } }, expect: { usages.0.limits.1.used: 120 } }

  a settlement that an outage delays beyond its ttl counts, also in the fallback:
    - open: { url: [counted] }
    - { reserve: { policy: model, cost: { tokens: 2000 }, ttlMs: 1000 }, expect: { allowed: true } }
    - service: refuse
    - { settle: { used: { tokens: 9000 } }, expect: { pending: true } }
    - { check: { policy: model, cost: { tokens: 1001 } }, expect: { allowed: false, remaining: 1000 } }
    - { direct: { usage: { policy: model } }, eventually: true, expect: { usages.0.limits.1.held: 0 } }
    - service: pause
    - service: mend
    - { usage: { policy: model }, eventually: true, expect: { limits.1.used: 9000 } }

  the options replace the answer of a policy, and divide its limit:
    - open: { url: [counted], onServiceFailure: share, expectedClients: 2 }
    - { ping: {}, expect: {} }
    - service: disconnect
    - { check: { policy: closed }, expect: { allowed: true, source: fallback, limit: 1 } }
    - { check: { policy: closed }, expect: { allowed: false, source: fallback } }
    - { check: { policy: trial }, times: 3, expect: { allowed: true } }

  share blocks no key, and passes a cost above the share at the share's rate:
    - open: { url: [counted], expectedClients: 2 }
    - { ping: {}, expect: {} }
    - service: disconnect
    - { check: { policy: divided, cost: 2 }, expect: { allowed: true, source: fallback, remaining: 0 } }
    - { check: { policy: divided, cost: 2 }, times: 2, expect: { allowed: false, retryAfterMs: '/^172\d{6}$/' } }
    - { check: { policy: divided }, expect: { allowed: false, limitName: daily, retryAfterMs: '/^172\d{6}$/' } }
    - { check: { policy: divided, key: large, cost: 3 }, expect: { allowed: false, retryAfterMs: null } }
    - { refund: { policy: divided }, expect: { error: /unavailable/ } }
    - { reset: { policy: divided }, expect: { error: /unavailable/ } }

  local gives each key its whole limit, and can refund and reset:
    - open: { url: [counted], expectedClients: 2 }
    - { ping: {}, expect: {} }
    - service: cut
    - { check: { policy: shared }, times: 2, expect: { allowed: true, source: fallback, limit: 2 } }
    - { refund: { policy: shared }, expect: { source: fallback, remaining: 1 } }
    - { check: { policy: shared, cost: 2 }, expect: { allowed: false } }
    - { reset: { policy: shared }, expect: {} }
    - { check: { policy: shared, cost: 2 }, expect: { allowed: true } }
    - { check: { policy: shared, key: own, cost: 7, limits: *own }, expect: { allowed: true, limit: 7 } }
    - { check: { policy: shared, key: own, limits: *own }, expect: { allowed: false, retryAfterMs: '/^86\d{6}$/' } }
    - { burst: { policy: once, count: 1000, others: 1000 }, expect: { allowed: 1000 } }
    - { check: { policy: once }, expect: { allowed: true } }
    - { check: { policy: once }, expect: { allowed: false, retryAfterMs: '/^86\d{6}$/' } }
    - service: mend
    - { peek: { policy: shared }, eventually: true, expect: { source: local } }
    - { reset: { policy: shared }, expect: {} }
    - service: cut
    - { check: { policy: shared, cost: 2 }, expect: { allowed: true, source: fallback } }

  a limit of 0 denies only the requests that need its unit, also in an outage:
    - open: { url: [counted] }
    - { ping: {}, expect: {} }
    - { check: { policy: text, cost: { images: 1 } }, expect: { allowed: false, limit: 0, retryAfterMs: null } }
    - { check: { policy: text, cost: { images: 0 } }, expect: { allowed: true, limitName: calls, source: local } }
    - check: { policy: shared, limits: [{ algorithm: fixed-window, limit: 0, window: 1d }] }
      expect: { allowed: false, limit: 0, retryAfterMs: null }
    - service: cut
    - { check: { policy: text, cost: { images: 1 } }, expect: { allowed: false, limit: 0, retryAfterMs: null } }
    - { check: { policy: text, cost: { images: 0 } }, expect: { allowed: true, limitName: calls, source: fallback } }
    - check: { policy: shared, limits: [{ algorithm: fixed-window, limit: 0, window: 1d }] }
      expect: { allowed: false, limit: 0, retryAfterMs: null }

  failing open denies nothing, since the client lacks the overrides:
    - open: { url: [counted] }
    - { ping: {}, expect: {} }
    - { check: { policy: images, cost: { images: 1 } }, expect: { allowed: true, limit: 50 } }
    - service: cut
    - { check: { policy: images, cost: { images: 1 } }, expect: { allowed: true, source: fail-open } }
    - { reserve: { policy: images, cost: { images: 1 } }, expect: { allowed: true, source: fail-open } }
    - { schedule: { job: paid, policy: images, cost: { images: 1 } }, expect: {} }
    - { job: { job: paid }, eventually: true, expect: { allowed: true } }
    - finish: { job: paid }

  local counts a limit by its id, in any plan or request:
    - open: { url: [counted] }
    - { ping: {}, expect: {} }
    - service: cut
    - { check: { policy: unnamed, cost: 2 }, expect: { remaining: 0 } }
    - { check: { policy: unnamed, plan: pro }, expect: { remaining: 1 } }
    - check: { policy: unnamed, limits: [{ algorithm: token-bucket, capacity: 7, refill: 1/24h }] }
      expect: { source: fallback, remaining: 3 }

  a used-up quota has one wait in the header and in the body, also in an outage:
    - open: { url: [counted] }
    - { ping: {}, expect: {} }
    - serve: { policy: quota }
    - { get: {}, expect: { status: 200 } }
    - get: { accept: text/html }
      expect: &quota
        status: 429
        retry-after: "1728000"
        x-should-retry: "false"
        body: /<h1>Quota exceeded\. Try again in more than 20 days\.</
    - service: cut
    - { get: { accept: text/html }, expect: *quota }
    - { reset: { policy: quota, key: 127.0.0.1 }, expect: {} }
    - { get: {}, expect: { status: 200 } }
    - { get: { accept: text/html }, expect: *quota }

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
    - { get: { accept: "text/html, application/json" }, expect: { body: *exceeded } }
    - get: { accept: "text/html,*/*;q=0.8" }
      expect:
        status: 429
        retry-after: /^43\d{3}$/
        content-type: text/html; charset=utf-8
        cache-control: no-store
        body: /<h1>Quota exceeded\. Try again in 12 hours\.</
    - serve: { policy: closed, cost: 3 }
    - { get: { accept: text/html }, expect: { status: 429, body: /Retrying will not help/ } }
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

  a request that an inner limit denies releases its outer permit:
    - open: { url: [counted] }
    - serve: { policy: load, inner: user }
    - { check: { policy: user, key: 127.0.0.1 }, expect: { remaining: 1 } }
    - { get: {}, expect: { status: 200 } }
    - { sent: { method: settle }, eventually: true }
    - { get: {}, expect: { status: 429, ratelimit: "/^[^,]*;r=0/" } }
    - { peek: { policy: load, key: 127.0.0.1 }, eventually: true, expect: { remaining: 10 } }

  a middleware gives a caller with an unknown plan the policy's own limits:
    - open: {}
    - serve: { policy: month, plan: misspelt }
    - { get: {}, times: 2, expect: { status: 200, ratelimit-policy: /q=10;/ } }
    - serve: { policy: month, plan: pro }
    - { get: {}, expect: { status: 200, ratelimit-policy: /q=100;/ } }

  a middleware with a misspelt policy allows nobody:
    - open: {}
    - serve: { policy: misspelt }
    - { get: {}, times: 7, expect: { status: 500 } }

  by default, the caller is the last public address:
    - open: {}
    - serve: { policy: many }
    - keys:
        "203.0.113.9, 192.0.2.1": 192.0.2.1
        "192.0.2.1, 10.0.0.1, 172.31.0.1, 192.168.0.1:80, 169.254.0.1, 127.0.0.2": 192.0.2.1
        "192.0.2.1, ::1, fd00::1, fe80::1, ::ffff:10.0.0.1": 192.0.2.1
        "192.0.2.1, 172.32.0.1": 172.32.0.1
        "192.0.2.1, 100.64.0.1": 192.0.2.1
        "192.0.2.1, 2002:a00:1::1": 10.0.0.1 # a tunnel is no proxy
        "10.0.0.2, 10.0.0.1": 10.0.0.2
        "192.0.2.1, unknown, 10.0.0.1": 10.0.0.1
        "192.0.2.1, unknown": 127.0.0.1
        "": 127.0.0.1
    - serve: { policy: many, trustProxy: [0.0.0.0/0] }
    - keys: { "203.0.113.9, 192.0.2.1, 10.0.0.1": 192.0.2.1 }
    - serve: { policy: api, cost: 3 }
    - { get: { forwardedFor: 192.0.2.1 }, expect: { status: 429 } }
    - { warnings: {}, expect: { count: 0 } }

  in production, a middleware warns once if a private address is denied:
    - open: {}
    - serve: { policy: api, cost: 3 }
    - { get: {}, times: 2, expect: { status: 429 } }
    - { warnings: {}, expect: { count: 1 } }
    - { get: { forwardedFor: 10.0.0.1 }, times: 2, expect: { status: 429 } }
    - { warnings: {}, expect: { count: 2 } }

  only trusted proxies choose the address:
    - open: {}
    - serve: { policy: many, trustProxy: 0 }
    - keys: { 192.0.2.1: 127.0.0.1 }
    - serve: { policy: many, trustProxy: 2 }
    - keys: { "203.0.113.9, 192.0.2.1,10.0.0.1": 192.0.2.1, 192.0.2.2: 192.0.2.2, "": 127.0.0.1 }
    - serve: { policy: many, trustProxy: 1 }
    - keys: { "203.0.113.9, 192.0.2.1": 192.0.2.1 }
    - { get: { forwardedFor: [203.0.113.9, 192.0.2.1] }, expect: { body: 192.0.2.1 } }
    - { get: { forwardedFor: unknown }, expect: { status: 500 } }
    - { get: { forwardedFor: 192.0.2.01 }, expect: { status: 500 } }

  proxies may be trusted by their IP ranges:
    - open: {}
    - serve: { policy: many, trustProxy: [127.0.0.1/32, 10.0.0.0/8, "2001:db8:c::/48"] }
    - keys:
        "203.0.113.9, 192.0.2.1": 192.0.2.1
        "203.0.113.9, 192.0.2.1, 10.0.0.1": 192.0.2.1
        "192.0.2.1, 2001:db8:c::7, ::ffff:10.0.0.1": 192.0.2.1
        "192.0.2.1, 2002:a00:1::1": 10.0.0.1 # a tunnel is no proxy
        "10.0.0.2, 10.0.0.1": 10.0.0.2
        "": 127.0.0.1
    - { get: { forwardedFor: "192.0.2.1, unknown" }, expect: { status: 500 } }
    - serve: { policy: many, trustProxy: [10.0.0.0/8] }
    - keys: { "192.0.2.1, 10.0.0.1": 127.0.0.1 }

  a middleware warns if a trusted proxy is denied as a caller:
    - open: {}
    - serve: { policy: api, cost: 3, trustProxy: 1 }
    - { get: { forwardedFor: 192.0.2.1 }, expect: { status: 429 } }
    - { warnings: {}, expect: { count: 0 } }
    - serve: { policy: api, cost: 3, trustProxy: 1 }
    - { get: {}, times: 2, expect: { status: 429 } }
    - { warnings: {}, expect: { count: 1 } }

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
