# Prometheus for the fleet of docker-compose.yml.
global:
  scrape_interval: 5s
  evaluation_interval: 5s

rule_files: [alerts.yml]

scrape_configs:
  - job_name: replisome
    static_configs:
      - targets: ["controller-1:7411", "controller-2:7411", "controller-3:7411"]
      - targets: ["worker-1:7421", "worker-2:7421", "worker-3:7421"]
