# An example for three agents; see docs/monitoring.md.
global:
  scrape_interval: 15s
rule_files:
  - alerts.yaml
scrape_configs:
  - job_name: proglog
    static_configs:
      - targets: ["log1:8402", "log2:8402", "log3:8402"]
