# Settings of `weir agent`: any flag of weir-agent(1), without the dashes. Apply changes with: systemctl restart weir-agent
# For log-level, systemctl reload is enough.

# Each agent of a cluster needs its own name.
node: n1

# The systemd unit passes --data too. To move the directory, also add --data to WEIR_FLAGS in agent.env.
data: /var/lib/weir/agent

# The API addresses of the servers.
servers:
  - 127.0.0.1:7401

# The directories and database hosts that changefeeds may use. Passwords go in /var/lib/weir/.pgpass or .my.cnf.
allow-dir:
  - /var/lib/weir/files
allow-host:
  - localhost
  - 127.0.0.1

# Prometheus metrics, and profiles for operators.
metrics: 127.0.0.1:7481

# /healthz and /readyz. They need no certificate, on any address.
# health: ":7521"

# The package creates these certificates. For your own, see weir-tls(1). The user weir must own the key.
tls-ca: /etc/weir/tls/ca.crt
tls-cert: /etc/weir/tls/n1.agent.crt
tls-key: /etc/weir/tls/n1.agent.key
