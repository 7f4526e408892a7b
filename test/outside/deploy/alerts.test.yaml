# Tests of the alert rules, for `promtool test rules`. Samples are one minute apart.
# "0+60x20" is a counter that starts at 0 and grows by 60 each minute, 20 times.
rule_files: [../../../deploy/helm/monitoring/alerts.yaml]
evaluation_interval: 1m

tests:
  - name: TidegateDegraded fires for the policy that lost its store, and for no other
    interval: 1m
    input_series:
      - series: 'rate_limiter_request_total{job="tidegate", policy="api", allowed="true", source="store"}'
        values: 0+60x5 300x20
      - series: 'rate_limiter_request_total{job="tidegate", policy="api", allowed="true", source="fail-open"}'
        values: 0x5 60+60x20
      - series: 'rate_limiter_degraded_total{job="tidegate", policy="api", mode="allow"}'
        values: 0x5 60+60x20
      - series: 'rate_limiter_request_total{job="tidegate", policy="login", allowed="true", source="store"}'
        values: 0+60x25
      - series: 'rate_limiter_degraded_total{job="tidegate", policy="login", mode="deny"}'
        values: 0x25
    alert_rule_test:
      - { alertname: TidegateDegraded, eval_time: 8m }
      - alertname: TidegateDegraded
        eval_time: 15m
        exp_alerts:
          - exp_labels: { severity: critical, job: tidegate, policy: api }
            exp_annotations:
              summary: Limits of api are not enforced as configured
              description: >-
                Redis does not answer in time for 100% of the requests of policy api. Its onStoreFailure setting answers
                them: allow passes them all, deny stops them all, local and share count them on each node.
              runbook_url: docs/operations.md#tidegatedegraded
              dashboard_url: /#/policy?name=api&at=900

  - name: TidegateDegraded ignores a restart of Redis, single late answers and an idle service
    interval: 1m
    input_series:
      - series: 'rate_limiter_request_total{job="restart", policy="api"}'
        values: 0+600x30
      - series: 'rate_limiter_degraded_total{job="restart", policy="api"}'
        values: 0x9 200x20
      - series: 'rate_limiter_request_total{job="late", policy="api"}'
        values: 0+600x30
      - series: 'rate_limiter_degraded_total{job="late", policy="api"}'
        values: 0+3x30
      - series: 'rate_limiter_request_total{job="idle", policy="api"}'
        values: 0x30
      - series: 'rate_limiter_degraded_total{job="idle", policy="api"}'
        values: 0x30
    alert_rule_test:
      - { alertname: TidegateDegraded, eval_time: 11m }
      - { alertname: TidegateDegraded, eval_time: 13m }
      - { alertname: TidegateDegraded, eval_time: 25m }

  - name: TidegateWrongConfiguration fires if a file stays wrong, and not for other problems
    interval: 1m
    input_series:
      - series: 'rate_limiter_config_problems{job="tidegate", instance="one", topic="file"}'
        values: 0x5 2x20
      - series: 'rate_limiter_config_problems{job="other", instance="one", topic="restart"}'
        values: 1x25
    alert_rule_test:
      - { alertname: TidegateWrongConfiguration, eval_time: 8m }
      - alertname: TidegateWrongConfiguration
        eval_time: 15m
        exp_alerts:
          - exp_labels: { severity: warning, job: tidegate }
            exp_annotations:
              summary: tidegate has a wrong configuration file
              description: The old limits stay in force, but a node that restarts may not come back.
              runbook_url: docs/operations.md#tidegatewrongconfiguration
              dashboard_url: /#/nodes?at=900

  - name: TidegateOverloaded fires if requests are shed for minutes, and not for a moment
    interval: 1m
    input_series:
      - series: 'rate_limiter_shed_total{job="tidegate", instance="one", kind="calls"}'
        values: 0x5 0+600x20
      - series: 'rate_limiter_shed_total{job="burst", instance="one", kind="calls"}'
        values: 0x5 600x20
    alert_rule_test:
      - { alertname: TidegateOverloaded, eval_time: 7m }
      - alertname: TidegateOverloaded
        eval_time: 15m
        exp_alerts:
          - exp_labels: { severity: warning, job: tidegate }
            exp_annotations:
              summary: tidegate sheds requests
              description: >-
                The nodes of tidegate receive more than they can decide in time, and shed 10 calls and connections a
                second. Limits stay in force.
              runbook_url: docs/operations.md#tidegateoverloaded
              dashboard_url: /#/?at=900

  - name: TidegateStoreDown counts the nodes without an answer, with and without requests
    interval: 1m
    input_series:
      # Its circuit opened, so it sends no pings.
      - series: 'rate_limiter_store_circuit_state{job="tidegate", instance="busy"}'
        values: 0x5 2x20
      - series: 'rate_limiter_redis_operations_total{job="tidegate", instance="busy", operation="ping", status="ok"}'
        values: 0+60x5 300x20
      # Its circuit stays closed, and its pings fail.
      - series: 'rate_limiter_store_circuit_state{job="tidegate", instance="idle"}'
        values: 0x25
      - series: 'rate_limiter_redis_operations_total{job="tidegate", instance="idle", operation="ping", status="ok"}'
        values: 0+60x5 300x20
      - series: 'rate_limiter_store_circuit_state{job="tidegate", instance="well"}'
        values: 0x25
      - series: 'rate_limiter_redis_operations_total{job="tidegate", instance="well", operation="ping", status="ok"}'
        values: 0+60x25
    alert_rule_test:
      - { alertname: TidegateStoreDown, eval_time: 7m }
      - alertname: TidegateStoreDown
        eval_time: 15m
        exp_alerts:
          - exp_labels: { severity: warning, job: tidegate }
            exp_annotations:
              summary: Redis does not answer Tidegate
              description: >-
                Redis has not answered 2 of the nodes of tidegate for some minutes. Their policies answer requests
                without it.
              runbook_url: docs/operations.md#tidegatestoredown
              dashboard_url: /#/?at=900

  - name: TidegateStoreDown finds one lost shard of a Redis Cluster, and ignores starts and short outages
    interval: 1m
    input_series:
      - series: 'rate_limiter_store_circuit_state{job="cluster", instance="a", node="10.0.0.1:6379"}'
        values: 2x20
      - series: 'rate_limiter_store_circuit_state{job="cluster", instance="a", node="10.0.0.2:6379"}'
        values: 0x20
      - series: 'rate_limiter_redis_operations_total{job="cluster", instance="a", operation="ping", status="ok"}'
        values: 0+60x20
      - series: 'rate_limiter_store_circuit_state{job="restart", instance="a"}'
        values: 0x10 2 0x10
      - series: 'rate_limiter_redis_operations_total{job="restart", instance="a", operation="ping", status="ok"}'
        values: 0+60x10 600 610+60x10
      - series: 'rate_limiter_store_circuit_state{job="start", instance="a"}'
        values: _x10 0x10
      - series: 'rate_limiter_redis_operations_total{job="start", instance="a", operation="ping", status="ok"}'
        values: _x10 0+60x10
    alert_rule_test:
      - alertname: TidegateStoreDown
        eval_time: 12m
        exp_alerts:
          - exp_labels: { severity: warning, job: cluster }
            exp_annotations:
              summary: Redis does not answer Tidegate
              description: &lost-shard >-
                Redis has not answered 1 of the nodes of cluster for some minutes. Their policies answer requests
                without it.
              runbook_url: docs/operations.md#tidegatestoredown
              dashboard_url: /#/?at=720
      - alertname: TidegateStoreDown
        eval_time: 14m
        exp_alerts:
          - exp_labels: { severity: warning, job: cluster }
            exp_annotations:
              summary: Redis does not answer Tidegate
              description: *lost-shard
              runbook_url: docs/operations.md#tidegatestoredown
              dashboard_url: /#/?at=840

  - name: TidegateUnusualDenials compares a policy with its own past day
    interval: 1m
    input_series:
      # One request in 100 is denied for a day, then every second one.
      - series: 'rate_limiter_request_total{job="tidegate", policy="api"}'
        values: 0+600x1600
      - series: 'rate_limiter_hits_total{job="tidegate", policy="api"}'
        values: 0+6x1500 9300+300x100
      # Four of five are always denied.
      - series: 'rate_limiter_request_total{job="tidegate", policy="login"}'
        values: 0+600x1600
      - series: 'rate_limiter_hits_total{job="tidegate", policy="login"}'
        values: 0+480x1600
      # One of 100 is denied, then one of 12.
      - series: 'rate_limiter_request_total{job="tidegate", policy="search"}'
        values: 0+600x1600
      - series: 'rate_limiter_hits_total{job="tidegate", policy="search"}'
        values: 0+6x1500 9050+50x100
      # All are denied suddenly, but these are two requests a minute.
      - series: 'rate_limiter_request_total{job="tidegate", policy="seldom"}'
        values: 0+2x1600
      - series: 'rate_limiter_hits_total{job="tidegate", policy="seldom"}'
        values: 0x1500 2+2x100
    alert_rule_test:
      - { alertname: TidegateUnusualDenials, eval_time: 1500m }
      - alertname: TidegateUnusualDenials
        eval_time: 1520m
        exp_alerts:
          - exp_labels: { severity: warning, job: tidegate, policy: api }
            exp_annotations:
              summary: Policy api denies unusually many requests
              description: >-
                Policy api denied 50% of its requests in the last 10 minutes, much more than is usual for it. One client
                may send too much, or a limit may be too low.
              runbook_url: docs/operations.md#tidegateunusualdenials
              dashboard_url: /#/policy?name=api&at=91200

  - name: TidegateUnusualDenials ignores new services, restarts of nodes and the daily job
    interval: 1m
    input_series:
      - series: 'rate_limiter_request_total{job="new", policy="api"}'
        values: 0+600x100
      - series: 'rate_limiter_hits_total{job="new", policy="api"}'
        values: 0x20 300+300x80
      - series: 'rate_limiter_request_total{job="restart", policy="api"}'
        values: 0+600x100 0+600x100
      - series: 'rate_limiter_hits_total{job="restart", policy="api"}'
        values: 0+300x100 0+300x100
      # Runs for two hours each day, and is denied much.
      - series: 'rate_limiter_request_total{job="daily", policy="api"}'
        values: 0+600x120 72000x1319 72600+600x119
      - series: 'rate_limiter_hits_total{job="daily", policy="api"}'
        values: 0+300x120 36000x1319 36300+300x119
    alert_rule_test:
      - { alertname: TidegateUnusualDenials, eval_time: 40m }
      - { alertname: TidegateUnusualDenials, eval_time: 110m }
      - { alertname: TidegateUnusualDenials, eval_time: 1470m }

  - name: TidegateNotJoined finds nodes that count alone beside others
    interval: 1m
    input_series:
      - series: 'rate_limiter_gossip_joined{job="tidegate", instance="waits"}'
        values: 0x10
      - series: 'rate_limiter_gossip_peers{job="tidegate", instance="waits", state="reachable"}'
        values: 0x10
      - series: 'rate_limiter_gossip_joined{job="tidegate", instance="other-secret"}'
        values: 1x10
      - series: 'rate_limiter_gossip_peers{job="tidegate", instance="other-secret", state="reachable"}'
        values: 0x10
      - series: 'rate_limiter_gossip_joined{job="tidegate", instance="well"}'
        values: 1x10
      - series: 'rate_limiter_gossip_peers{job="tidegate", instance="well", state="reachable"}'
        values: 1x10
      # The only node of its service, and a node that starts.
      - series: 'rate_limiter_gossip_joined{job="single", instance="a"}'
        values: 0 1x10
      - series: 'rate_limiter_gossip_peers{job="single", instance="a", state="reachable"}'
        values: 0x10
      # Overloaded nodes, which lose each other in turn for a moment.
      - series: 'rate_limiter_gossip_joined{job="busy", instance="a"}'
        values: 1x10
      - series: 'rate_limiter_gossip_peers{job="busy", instance="a", state="reachable"}'
        values: 1 0 1 0 1 0 1 0 1 0
      - series: 'rate_limiter_gossip_joined{job="busy", instance="b"}'
        values: 1x10
      - series: 'rate_limiter_gossip_peers{job="busy", instance="b", state="reachable"}'
        values: 0 1 0 1 0 1 0 1 0 1
    alert_rule_test:
      - { alertname: TidegateNotJoined, eval_time: 1m }
      - alertname: TidegateNotJoined
        eval_time: 5m
        exp_alerts:
          - exp_labels: { severity: warning, job: tidegate }
            exp_annotations:
              summary: Nodes of tidegate count alone
              description: >-
                2 of the nodes of tidegate do not exchange their counts with any other node. Each of them allows up to
                the whole limit.
              runbook_url: docs/operations.md#tidegatenotjoined
              dashboard_url: /#/nodes?at=300

  - name: TidegateMemoryNearlyFull finds a full process and a full table of keys
    interval: 1m
    input_series:
      - series: 'rate_limiter_memory_used_ratio{job="tidegate", instance="full"}'
        values: 0.95x20
      - series: 'rate_limiter_memory_used_ratio{job="tidegate", instance="peak"}'
        values: 0.5x8 0.95x2 0.5x10
      - series: 'rate_limiter_memory_used_ratio{job="tidegate", instance="keys"}'
        values: 0.5x20
      - series: 'rate_limiter_memory_overflow_total{job="tidegate", instance="keys", policy="api"}'
        values: 0+5x20
      - series: 'rate_limiter_memory_overflow_total{job="tidegate", instance="peak", policy="api"}'
        values: 0x20
    alert_rule_test:
      - { alertname: TidegateMemoryNearlyFull, eval_time: 4m }
      - alertname: TidegateMemoryNearlyFull
        eval_time: 12m
        exp_alerts:
          - exp_labels: { severity: warning, job: tidegate, instance: full }
            exp_annotations:
              summary: The memory of full is nearly full
              description: >-
                full uses 95% of the memory that it may use. When it is full, the node restarts and forgets its counts,
                or new keys share counts.
              runbook_url: docs/operations.md#tidegatememorynearlyfull
              dashboard_url: /#/nodes?at=720
          - exp_labels: { severity: warning, job: tidegate, instance: keys }
            exp_annotations:
              summary: The memory of keys is nearly full
              description: >-
                keys uses 100% of the memory that it may use. When it is full, the node restarts and forgets its counts,
                or new keys share counts.
              runbook_url: docs/operations.md#tidegatememorynearlyfull
              dashboard_url: /#/nodes?at=720

  - name: TidegateCertificateExpiresSoon fires a week before, once for all nodes
    interval: 1m
    input_series:
      # 7 days and 1 hour after the start of the test, which is at 1970-01-01.
      - series: 'rate_limiter_certificate_expiry_timestamp_seconds{job="tidegate", instance="a", port="peers"}'
        values: 608400x120
      - series: 'rate_limiter_certificate_expiry_timestamp_seconds{job="tidegate", instance="b", port="peers"}'
        values: 608400x120
    alert_rule_test:
      - { alertname: TidegateCertificateExpiresSoon, eval_time: 59m }
      - alertname: TidegateCertificateExpiresSoon
        eval_time: 61m
        exp_alerts:
          - exp_labels: { severity: warning, job: tidegate, port: peers }
            exp_annotations:
              summary: A certificate of tidegate expires soon
              description: >-
                The certificate of the peers port expires at 1970-01-08 01:00:00 +0000 UTC. Renew it: nodes load the
                new files by themselves.
              runbook_url: docs/operations.md#tidegatecertificateexpiressoon
              dashboard_url: /#/nodes?at=3660

  - name: TidegateDown fires if all nodes are gone or never started, and not for one node, a restart or another program
    interval: 1m
    input_series:
      - series: 'rate_limiter_build_info{job="gone"}'
        values: 1x4 stale
      - series: 'up{job="new-tidegate"}'
        values: 0x15
      - series: 'rate_limiter_build_info{job="half", instance="one"}'
        values: 1x4 stale
      - series: 'rate_limiter_build_info{job="half", instance="two"}'
        values: 1x15
      - series: 'rate_limiter_build_info{job="restart"}'
        values: 1x9 stale 1x5
      - series: 'up{job="postgres"}'
        values: 0x15
    alert_rule_test:
      - alertname: TidegateDown
        eval_time: 10m
        exp_alerts:
          - exp_labels: { severity: critical, job: gone }
            exp_annotations:
              summary: All nodes of gone are down
              description: Prometheus reaches no node. Clients and proxies allow or deny requests without Tidegate.
              runbook_url: docs/operations.md#tidegatedown
              dashboard_url: /#/nodes?at=600
          - exp_labels: { severity: critical, job: new-tidegate }
            exp_annotations:
              summary: All nodes of new-tidegate are down
              description: Prometheus reaches no node. Clients and proxies allow or deny requests without Tidegate.
              runbook_url: docs/operations.md#tidegatedown
              dashboard_url: /#/nodes?at=600

  - name: TidegateLostData fires for half an hour, even if the node restarts
    interval: 1m
    input_series:
      - series: 'rate_limiter_data_loss_timestamp_seconds{job="tidegate"}'
        values: 0x4 300x2 0x40
    alert_rule_test:
      - { alertname: TidegateLostData, eval_time: 4m }
      - { alertname: TidegateLostData, eval_time: 36m }
      - alertname: TidegateLostData
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: warning, job: tidegate }
            exp_annotations:
              summary: tidegate has lost counts
              description: Redis or a data directory has lost counts, so keys can spend those units again.
              runbook_url: docs/operations.md#tidegatelostdata
              dashboard_url: /#/?at=300
