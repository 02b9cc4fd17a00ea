# Configuration of a Prometheus on the machine of a node.
global:
  scrape_interval: 15s
rule_files: [alerts.yml]
scrape_configs:
  - job_name: pyralog
    static_configs:
      - targets: ["127.0.0.1:26660"]
