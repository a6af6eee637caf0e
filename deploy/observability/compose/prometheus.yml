# Scrapes the metrics that the nodes push to the collector. "./task observe" uses this file if it runs a Collector.
global:
  scrape_interval: 5s
  evaluation_interval: 5s
rule_files: [rules.yml]
scrape_configs:
  - job_name: collector
    honor_labels: true # preserve each node's job and instance labels
    static_configs:
      - targets: ['collector:8889']
