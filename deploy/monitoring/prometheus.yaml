# Example scrape job for three members. The published etcd dashboards and alerts need "etcd" in the job name.
scrape_configs:
  - job_name: quorate-etcd
    static_configs:
      - targets: [quorate-0:2379, quorate-1:2379, quorate-2:2379]
rule_files:
  - quorate-alerts.yaml
