# Settings of `weir server`: any flag of weir-server(1), without the dashes. Apply changes with: systemctl restart weir-server
# For log-level, systemctl reload is enough.
#
# These defaults create a cluster of one server on loopback, which root administers. For several machines, set id,
# peer and the certificates BEFORE the first start, which fixes the id and the founding members.

id: s1

# The systemd unit passes --data too. To move the directory, also add --data to WEIR_FLAGS in server.env.
data: /var/lib/weir/server

# Every founding server as ID=RAFT_ADDRESS=API_ADDRESS, the same list on each.
peer:
  - s1=127.0.0.1:7421=127.0.0.1:7401

# Once the cluster runs, list the servers' API addresses here. A host that is rebuilt with this file then cannot found another cluster.
# join: 127.0.0.1:7401

# The web console and the HTTP API.
http: 127.0.0.1:7441

# Prometheus metrics, and profiles for operators.
metrics: 127.0.0.1:7461

# /healthz and /readyz. They need no certificate, on any address.
# health: ":7501"

# The package creates these certificates. For your own, see weir-tls(1). The user weir must own the key.
tls-ca: /etc/weir/tls/ca.crt
tls-cert: /etc/weir/tls/s1.server.crt
tls-key: /etc/weir/tls/s1.server.key
