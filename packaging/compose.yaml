# A full node with Prometheus and Grafana. Build the image `pyralog` first, and put the genesis
# document beside this file as genesis.toml:
#   GRAFANA_PASSWORD=... docker compose up --detach
# The console is at http://127.0.0.1:1317, and Grafana (user admin) at http://127.0.0.1:3000.
name: pyralog

services:
  node:
    image: pyralog
    pull_policy: never
    command: [--genesis, /genesis.toml]
    environment:
      PYRALOG_CONSOLE__ENABLED: "true"
    configs:
      - { source: genesis, target: /genesis.toml }
    volumes: [node:/var/lib/pyralog]
    ports:
      - 26656:26656
      - 127.0.0.1:26657:26657
      - 127.0.0.1:1317:1317
    read_only: true
    tmpfs: [/tmp]
    cap_drop: [ALL]
    security_opt: [no-new-privileges:true]
    ulimits: { nofile: 65536 }
    # The node needs up to 30 seconds to stop.
    stop_grace_period: 45s
    restart: unless-stopped

  prometheus:
    image: docker.io/prom/prometheus:v3.5.0
    configs:
      - { source: prometheus, target: /etc/prometheus/prometheus.yml }
    volumes:
      - ./monitoring:/etc/pyralog:ro
      - prometheus:/prometheus
    ports: [127.0.0.1:9090:9090]
    restart: unless-stopped

  grafana:
    image: docker.io/grafana/grafana:12.1.0
    environment:
      GF_SECURITY_ADMIN_PASSWORD: ${GRAFANA_PASSWORD:?set it to a password for the user admin}
      GF_DASHBOARDS_DEFAULT_HOME_DASHBOARD_PATH: /etc/pyralog/dashboard.json
    configs:
      - { source: datasource, target: /etc/grafana/provisioning/datasources/prometheus.yaml }
    volumes:
      - ./monitoring:/etc/pyralog:ro
      - grafana:/var/lib/grafana
    ports: [127.0.0.1:3000:3000]
    restart: unless-stopped

configs:
  genesis:
    file: genesis.toml
  prometheus:
    content: |
      global: { scrape_interval: 15s }
      rule_files: [/etc/pyralog/alerts.yml]
      scrape_configs:
        - { job_name: pyralog, static_configs: [{ targets: ["node:26660"] }] }
  datasource:
    content: |
      apiVersion: 1
      datasources:
        - { name: Prometheus, type: prometheus, url: "http://prometheus:9090", isDefault: true }

volumes:
  node:
  prometheus:
  grafana:
