# A demonstration: three servers and two agents replicate one PostgreSQL server to another. See docs/operate/install.md.
#
# Containers do not share loopback, so Weir requires TLS. Every Weir container can read every key but the CA's, and the
# databases trust their network: do not use this file in production.
name: weir

x-weir: &weir
  image: weir:local
  pull_policy: never # the service `certificates` builds it
  restart: on-failure
  stop_grace_period: 20s # must exceed --stop-timeout (10 s) by more than 5 s
  depends_on:
    certificates: {condition: service_completed_successfully}

x-server: &server
  WEIR_PEER: s1=s1:7421=s1:7401,s2=s2:7421=s2:7401,s3=s3:7421=s3:7401
  WEIR_RAFT: ":7421"
  WEIR_GRPC: ":7401"
  WEIR_HTTP: ":7441"
  WEIR_METRICS: ":7461"
  WEIR_TLS_CA: /etc/weir/ca.crt

x-client: &client
  WEIR_SERVERS: s1:7401,s2:7401,s3:7401
  WEIR_TLS_CA: /etc/weir/ca.crt

x-agent: &agent
  <<: *client
  WEIR_ALLOW_HOST: source:5432,sink:5432
  WEIR_METRICS: ":7481"

x-postgres: &postgres
  image: postgres:17
  environment: {POSTGRES_USER: weir, POSTGRES_DB: app, POSTGRES_HOST_AUTH_METHOD: trust}
  healthcheck:
    test: [CMD, pg_isready, --host, 127.0.0.1] # during initialization, the server listens only on its socket
    interval: 2s
    retries: 30

services:
  certificates:
    image: weir:local
    pull_policy: build
    build: {context: ../.., dockerfile: deploy/docker/Dockerfile}
    volumes: ["ca:/var/lib/weir", "tls:/etc/weir"]
    entrypoint: [sh, -ec]
    command:
      - |
        [ -e tls/ca.key ] || weir tls ca
        weir tls issue server s1 s2 s3 --out /etc/weir --force --host localhost
        weir tls issue agent n1 n2 --out /etc/weir --force
        weir tls issue operator admin --out /etc/weir --force --pkcs12

  s1:
    <<: *weir
    command: [server, --id, s1, --tls-cert, /etc/weir/s1.server.crt, --tls-key, /etc/weir/s1.server.key]
    environment: {<<: *server, WEIR_CLUSTER_FILE: /var/lib/weir-cluster/s1}
    volumes: ["s1:/var/lib/weir", "cluster:/var/lib/weir-cluster", "tls:/etc/weir:ro"]
    ports: ["127.0.0.1:7441:7441"]

  s2:
    <<: *weir
    command: [server, --id, s2, --tls-cert, /etc/weir/s2.server.crt, --tls-key, /etc/weir/s2.server.key]
    environment: {<<: *server, WEIR_CLUSTER_FILE: /var/lib/weir-cluster/s2}
    volumes: ["s2:/var/lib/weir", "cluster:/var/lib/weir-cluster", "tls:/etc/weir:ro"]
    ports: ["127.0.0.1:7442:7441"]

  s3:
    <<: *weir
    command: [server, --id, s3, --tls-cert, /etc/weir/s3.server.crt, --tls-key, /etc/weir/s3.server.key]
    environment: {<<: *server, WEIR_CLUSTER_FILE: /var/lib/weir-cluster/s3}
    volumes: ["s3:/var/lib/weir", "cluster:/var/lib/weir-cluster", "tls:/etc/weir:ro"]
    ports: ["127.0.0.1:7443:7441"]

  n1:
    <<: *weir
    command: [agent, --supervise, --node, n1, --tls-cert, /etc/weir/n1.agent.crt, --tls-key, /etc/weir/n1.agent.key]
    environment: *agent
    volumes: ["n1:/var/lib/weir", "tls:/etc/weir:ro"]

  n2:
    <<: *weir
    command: [agent, --supervise, --node, n2, --tls-cert, /etc/weir/n2.agent.crt, --tls-key, /etc/weir/n2.agent.key]
    environment: *agent
    volumes: ["n2:/var/lib/weir", "tls:/etc/weir:ro"]

  source:
    <<: *postgres
    command: [postgres, -c, wal_level=logical]
    volumes: ["source:/var/lib/postgresql/data", "./source.sql:/docker-entrypoint-initdb.d/source.sql:ro"]

  sink:
    <<: *postgres
    volumes: ["sink:/var/lib/postgresql/data"]

  # Creates the changefeed and exits. It also runs other commands: docker compose run --rm --no-deps cli weir node list
  cli:
    <<: *weir
    depends_on:
      certificates: {condition: service_completed_successfully}
      source: {condition: service_healthy}
      sink: {condition: service_healthy}
    environment:
      <<: *client
      WEIR_TLS_CERT: /etc/weir/admin.operator.crt
      WEIR_TLS_KEY: /etc/weir/admin.operator.key
    volumes: ["tls:/etc/weir:ro"]
    entrypoint: [env]
    command:
      - sh
      - -ec
      - |
        weir cluster members --wait --voters 3 --timeout 1m
        # These two databases have no TLS, and only this project's network reaches them.
        weir source install 'postgres://weir@source:5432/app?sslmode=disable' --timeout 1m
        weir changefeed get app 2>/dev/null ||
          weir changefeed create app --table 'public.*' --timeout 1m \
            --source 'postgres://weir@source:5432/app?sslmode=disable' --sink 'postgres://weir@sink:5432/app?sslmode=disable'

# The volume `cluster` keeps servers that have lost their own volumes from founding a second cluster.
volumes: {ca: {}, tls: {}, cluster: {}, s1: {}, s2: {}, s3: {}, n1: {}, n2: {}, source: {}, sink: {}}
