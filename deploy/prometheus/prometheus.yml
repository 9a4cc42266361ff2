# Prometheus for three nodes. It needs their management ports (--management-host).
#   promtool check config deploy/prometheus/prometheus.yml
global:
  scrape_interval: 10s
  evaluation_interval: 10s

rule_files:
  - alerts.yml

scrape_configs:
  - job_name: cairn
    # For nodes with TLS and users, remove the "# " before the next three lines, and put both files beside this one.
    # docs/operate/security.md#prometheus makes them.
    # scheme: https
    # tls_config: { ca_file: ca.crt }
    # authorization: { credentials_file: token }
    static_configs:
      - targets: ['n1:8081', 'n2:8081', 'n3:8081']
