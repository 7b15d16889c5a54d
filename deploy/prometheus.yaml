# Prometheus for a secured cluster. docs/monitoring.md says how to create the token and the certificate.
# Paths are relative to the folder of this file.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - prometheus-alerts.yaml

scrape_configs:
  # The alerts depend on this name.
  - job_name: quorate
    # For an unsecured cluster, remove these three settings.
    scheme: https
    authorization: { credentials_file: quorate.token }
    tls_config: { ca_file: quorate-ca.pem }
    static_configs:
      # The `host` and `http` port of each entry in cluster.yaml, never a load balancer.
      # That port covers all `processes` of its machine.
      - targets: ['10.0.0.1:8081', '10.0.0.2:8081', '10.0.0.3:8081']
