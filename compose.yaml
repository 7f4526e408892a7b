# Tidegate to try: two services that share their limits through one Valkey, Prometheus, and Grafana with the dashboard.
#
#   docker compose up                build the image and start all; then open http://127.0.0.1:3000
#   docker compose run --rm load     send requests for 5 minutes, a fifth of them from one client
#   docker compose stop valkey       watch the services do without it; `docker compose start valkey` ends that
#   docker compose down --volumes    stop all and delete the data
#
# Only this machine reaches the ports. The limits are in deploy/compose/tidegate.yaml; the services reload it.
# To see and change limits, open the link that tidegate-1 prints at its start. This prints it again:
#
#   docker compose exec tidegate-1 tidegate token show

name: tidegate

x-hardened: &hardened
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]

x-server: &server
  <<: *hardened
  restart: unless-stopped

# Built by tidegate-1 alone: if several services build one image, the first start fails.
x-image: &image
  image: tidegate:0.4.0
  pull_policy: never

x-tidegate: &tidegate
  <<: [*server, *image]
  # Node's heap is half of it: enough for 100,000 customers in each of four policies.
  mem_limit: 1g
  # Longer than drain.timeout, so that calls in flight can finish.
  stop_grace_period: 15s
  environment:
    # Optional. Without it, the services create a token.
    TIDEGATE_ADMIN_TOKEN: ${TIDEGATE_ADMIN_TOKEN:-}
    # Valkey keeps the changes.
    TIDEGATE_DATA_DIRECTORY: ""
  volumes:
    # The directory: if an editor replaces a file, a mount of that file keeps the old one.
    - ./deploy/compose:/etc/tidegate:ro
    # Both services have the same admin token.
    - token:/var/lib/tidegate
  depends_on:
    valkey: { condition: service_healthy }

services:
  tidegate-1:
    <<: *tidegate
    build: .
    pull_policy: build
    command: serve --banner
    ports: ["127.0.0.1:8080:8080", "127.0.0.1:8081:8081", "127.0.0.1:8082:8082"]

  tidegate-2:
    <<: *tidegate
    ports: ["127.0.0.1:8090:8080", "127.0.0.1:8091:8081", "127.0.0.1:8092:8082"]

  valkey:
    <<: *server
    image: valkey/valkey:9.1.2
    user: valkey
    # A full Valkey must reject new keys. If it evicted keys instead, limited clients would be free again.
    command: valkey-server --maxmemory 256mb --maxmemory-policy noeviction --appendonly yes
    mem_limit: 640m
    volumes: ["valkey:/data"]
    healthcheck:
      test: [CMD, valkey-cli, -e, ping]
      interval: 2s
      timeout: 2s
      retries: 15

  prometheus:
    <<: *server
    image: prom/prometheus:v3.16.0
    command: --config.file=/etc/prometheus/prometheus.yaml --storage.tsdb.path=/prometheus
    mem_limit: 512m
    ports: ["127.0.0.1:9090:9090"]
    volumes:
      - ./deploy/compose/prometheus.yaml:/etc/prometheus/prometheus.yaml:ro
      - ./deploy/helm/monitoring/alerts.yaml:/etc/prometheus/alerts.yaml:ro
      - prometheus:/prometheus
    healthcheck:
      test: [CMD, wget, -qO, /dev/null, "http://127.0.0.1:9090/-/ready"]
      interval: 5s

  grafana:
    <<: *server
    image: grafana/grafana:13.3.0
    environment:
      # Everybody may look and nobody can log in: the default password of the administrator is of no use.
      GF_AUTH_ANONYMOUS_ENABLED: "true"
      GF_AUTH_DISABLE_LOGIN_FORM: "true"
      GF_AUTH_BASIC_ENABLED: "false"
      GF_USERS_HOME_PAGE: /d/tidegate
      # Grafana updates its plugins when it starts. On a read-only disk that removes the one for Prometheus.
      GF_PLUGINS_PREINSTALL_DISABLED: "true"
    mem_limit: 1g
    ports: ["127.0.0.1:3000:3000"]
    tmpfs: [/tmp]
    volumes:
      - ./deploy/compose/grafana-datasources.yaml:/etc/grafana/provisioning/datasources/tidegate.yaml:ro
      - ./deploy/compose/grafana-dashboards.yaml:/etc/grafana/provisioning/dashboards/tidegate.yaml:ro
      - ./deploy/helm/monitoring/dashboard.json:/etc/grafana/dashboards/tidegate.json:ro
      - grafana:/var/lib/grafana
    healthcheck:
      test: [CMD, wget, -qO, /dev/null, "http://127.0.0.1:3000/api/health"]
      interval: 5s
      start_period: 1m

  load:
    <<: [*hardened, *image]
    profiles: [load]
    entrypoint: [node, /load.mjs]
    command: 300 http://tidegate-1:8080 http://tidegate-2:8080
    volumes: ["./deploy/compose/load.mjs:/load.mjs:ro"]
    mem_limit: 256m
    healthcheck: { disable: true }
    depends_on:
      tidegate-1: { condition: service_healthy }
      tidegate-2: { condition: service_healthy }

volumes:
  token:
  valkey:
  prometheus:
  grafana:
