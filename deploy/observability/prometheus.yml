# Scrapes the nodes of task run-cluster. For your own cluster, list each node's HTTP address
# (by default, the Kafka port + 2).
global:
  scrape_interval: 5s
  evaluation_interval: 5s
rule_files: [rules.yml]
scrape_configs:
  - job_name: troupe
    static_configs:
      - targets: ['127.0.0.1:9094', '127.0.0.1:9104', '127.0.0.1:9114']
