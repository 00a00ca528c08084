# Scrapes a ringkv cluster and alerts on its problems. Each cluster gets a job of its own, with "ringkv" in its name.
#
#   ringkv token create prometheus --monitor --secret-file cluster.secret > prometheus.token
#   ringkv ca --secret-file cluster.secret > ca.pem
#
# Call the job of a standby ringkv-standby, and rename it after a promotion. Create its token at the standby: until then, the source's tokens
# get 401 there.
#
# Without --secret-file on the nodes, leave out scheme, authorization and tls_config.
global:
  evaluation_interval: 15s

rule_files: [ringkv.rules.yml]

scrape_configs:
  - job_name: ringkv
    scrape_interval: 15s # some alerts need two samples within a minute, which Prometheus's default does not give
    scheme: https
    authorization:
      credentials_file: prometheus.token
    tls_config:
      ca_file: ca.pem
      server_name: ringkv.internal
    static_configs:
      - targets: ["10.0.0.1:8080", "10.0.0.2:8080", "10.0.0.3:8080"]
