# Alert rules for Prometheus. Compose and the Helm chart use this file.
#
# Each runbook_url is a path in the repository of Tidegate. If your pager needs full URLs, put yours before it.
# Each dashboard_url is a path on the admin port, with the policy and the time of the alert. The same holds for it.
# All rules work with any scrape interval up to one minute.
groups:
  - name: tidegate
    rules:
      # The share of denied requests of each policy: TidegateUnusualDenials compares it with its own past.
      - record: policy:rate_limiter_denied:ratio_rate10m
        expr: |
          sum by (namespace, job, policy) (rate(rate_limiter_hits_total[10m]))
          /
          sum by (namespace, job, policy) (rate(rate_limiter_request_total[10m]))

      # The first part finds a job of any name that had a node in the last day, even if its targets are gone, as in
      # Kubernetes. The second part finds one whose nodes never started.
      - alert: TidegateDown
        expr: |
          (
            group by (namespace, job) (last_over_time(rate_limiter_build_info[1d]))
            or
            max by (namespace, job) (up{job=~".*tidegate"}) == 0
          )
          unless on (namespace, job) rate_limiter_build_info
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: All nodes of {{ $labels.job }} are down
          description: Prometheus reaches no node. Clients and proxies allow or deny requests without Tidegate.
          runbook_url: docs/operations.md#tidegatedown
          dashboard_url: >-
            /#/nodes?at={{ query "time()" | first | value | printf "%.0f" }}

      - alert: TidegateLostData
        expr: |
          max by (namespace, job) (max_over_time(rate_limiter_data_loss_timestamp_seconds[30m]) > 0) > time() - 1800
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }} has lost counts"
          description: Redis or a data directory has lost counts, so keys can spend those units again.
          runbook_url: docs/operations.md#tidegatelostdata
          dashboard_url: >-
            /#/?at={{ $value | printf "%.0f" }}

      - alert: TidegateDegraded
        expr: |
          sum by (namespace, job, policy) (rate(rate_limiter_degraded_total[2m]))
          /
          sum by (namespace, job, policy) (rate(rate_limiter_request_total[2m]))
          > 0.01
        for: 3m
        labels:
          severity: critical
        annotations:
          summary: Limits of {{ $labels.policy }} are not enforced as configured
          description: >-
            Redis does not answer in time for {{ $value | humanizePercentage }} of the requests of policy
            {{ $labels.policy }}. Its onStoreFailure setting answers them: allow passes them all, deny stops them all,
            local and share count them on each node.
          runbook_url: docs/operations.md#tidegatedegraded
          dashboard_url: >-
            /#/policy?name={{ $labels.policy }}&at={{ query "time()" | first | value | printf "%.0f" }}

      # A node may skip pings while its circuit is open, and its circuit stays closed while it has no requests. So the
      # second part finds both, and the first part finds one lost shard of a Redis Cluster.
      - alert: TidegateStoreDown
        expr: |
          count by (namespace, job) (
            max without (node) (rate_limiter_store_circuit_state) > 0
            or
            sum without (operation, status) (
              rate(rate_limiter_redis_operations_total{operation="ping", status="ok"}[2m])
            ) == 0
          )
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: Redis does not answer Tidegate
          description: >-
            Redis has not answered {{ $value }} of the nodes of {{ $labels.job }} for some minutes. Their policies
            answer requests without it.
          runbook_url: docs/operations.md#tidegatestoredown
          dashboard_url: >-
            /#/?at={{ query "time()" | first | value | printf "%.0f" }}

      - alert: TidegateOverloaded
        expr: sum by (namespace, job) (rate(rate_limiter_shed_total[2m])) > 0
        for: 3m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }} sheds requests"
          description: >-
            The nodes of {{ $labels.job }} receive more than they can decide in time, and shed {{ $value | humanize }}
            calls and connections a second. Limits stay in force.
          runbook_url: docs/operations.md#tidegateoverloaded
          dashboard_url: >-
            /#/?at={{ query "time()" | first | value | printf "%.0f" }}

      - alert: TidegateWrongConfiguration
        expr: max by (namespace, job) (rate_limiter_config_problems{topic="file"}) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }} has a wrong configuration file"
          description: The old limits stay in force, but a node that restarts may not come back.
          runbook_url: docs/operations.md#tidegatewrongconfiguration
          dashboard_url: >-
            /#/nodes?at={{ query "time()" | first | value | printf "%.0f" }}

      # Unusual is 10 percentage points more than in 95 % of the last day. So a new policy has some hours without
      # alerts, and a lasting change ends its alert after about an hour. Fewer than 60 denials in 10 minutes never fire.
      - alert: TidegateUnusualDenials
        expr: |
          policy:rate_limiter_denied:ratio_rate10m
            > quantile_over_time(0.95, policy:rate_limiter_denied:ratio_rate10m[1d]) + 0.1
          and
          sum by (namespace, job, policy) (rate(rate_limiter_hits_total[10m])) > 0.1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Policy {{ $labels.policy }} denies unusually many requests
          description: >-
            Policy {{ $labels.policy }} denied {{ $value | humanizePercentage }} of its requests in the last 10 minutes,
            much more than is usual for it. One client may send too much, or a limit may be too low.
          runbook_url: docs/operations.md#tidegateunusualdenials
          dashboard_url: >-
            /#/policy?name={{ $labels.policy }}&at={{ query "time()" | first | value | printf "%.0f" }}

      # The second part finds a node that runs alone beside others: another secret, or a broken network.
      - alert: TidegateNotJoined
        expr: |
          count by (namespace, job) (
            rate_limiter_gossip_joined == 0
            or
            sum without (state) (max_over_time(rate_limiter_gossip_peers{state="reachable"}[2m])) == 0
              and on (namespace, job) count by (namespace, job) (rate_limiter_gossip_joined) > 1
          )
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: Nodes of {{ $labels.job }} count alone
          description: >-
            {{ $value }} of the nodes of {{ $labels.job }} do not exchange their counts with any other node. Each of
            them allows up to the whole limit.
          runbook_url: docs/operations.md#tidegatenotjoined
          dashboard_url: >-
            /#/nodes?at={{ query "time()" | first | value | printf "%.0f" }}

      # The second part finds a full table of keys: new keys then share counts.
      - alert: TidegateMemoryNearlyFull
        expr: |
          rate_limiter_memory_used_ratio > 0.9
          or
          (sum without (policy) (rate(rate_limiter_memory_overflow_total[5m])) > bool 0) == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The memory of {{ $labels.instance }} is nearly full
          description: >-
            {{ $labels.instance }} uses {{ $value | humanizePercentage }} of the memory that it may use. When it is
            full, the node restarts and forgets its counts, or new keys share counts.
          runbook_url: docs/operations.md#tidegatememorynearlyfull
          dashboard_url: >-
            /#/nodes?at={{ query "time()" | first | value | printf "%.0f" }}

      - alert: TidegateCertificateExpiresSoon
        expr: |
          min by (namespace, job, port) (rate_limiter_certificate_expiry_timestamp_seconds)
            < time() + 7 * 86400
        labels:
          severity: warning
        annotations:
          summary: A certificate of {{ $labels.job }} expires soon
          description: >-
            The certificate of the {{ $labels.port }} port expires at {{ $value | humanizeTimestamp }}. Renew it: nodes
            load the new files by themselves.
          runbook_url: docs/operations.md#tidegatecertificateexpiressoon
          dashboard_url: >-
            /#/nodes?at={{ query "time()" | first | value | printf "%.0f" }}
