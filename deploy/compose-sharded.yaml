# A NATS cluster, and three servers that each hold all ranges in two processes. docs/server/deploy.md explains it.
#   docker build --file deploy/Dockerfile --tag quipu .
#   export QUIPU_REQUIREPASS=PASSWORD QUIPU_SECRET=SECRET NATS_PASSWORD=LETTERSANDDIGITS
#   docker compose --file deploy/compose-sharded.yaml up --wait
# Clients follow redirections to ann, bob and cyd, so they must run in this project's network.
name: quipu-sharded

x-nats: &nats
  # With 2.10.23 to 2.10.29, a node sometimes does not join JetStream, and no stream can be created.
  image: nats:2.12
  restart: unless-stopped
  entrypoint:
    - /nats-server
    - --jetstream
    - --store_dir=/data
    - --addr=0.0.0.0
    - --port=4222
    - --config=/etc/quipu/nats.conf
  configs: [{ source: nats.conf, target: /etc/quipu/nats.conf }]

x-server: &server
  image: quipu
  pull_policy: never
  restart: unless-stopped
  stop_grace_period: 1m
  # The servers stop before NATS, which takes their last writes.
  depends_on: [nats-1, nats-2, nats-3]
  environment:
    QUIPU_RANGES: "4"
    QUIPU_CORES: "2"
    QUIPU_FAILOVER: "yes"
    # A majority has each acknowledged write. List the prefixes that must work in a partition instead.
    QUIPU_CONSISTENCY: strong,likes:=local,cart:=local
    QUIPU_METRICS: 0.0.0.0:9100
    QUIPU_CONFIG: /etc/quipu/private.conf
    QUIPU_SECRET_FILE: /etc/quipu/secret
  configs: [{ source: private.conf, target: /etc/quipu/private.conf }]
  secrets: [{ source: secret, target: /etc/quipu/secret }]
  healthcheck:
    # The image has no HTTP client. Each process has a port.
    test:
      - CMD
      - bash
      - -c
      - for port in 9100 9101; do exec 3<>/dev/tcp/127.0.0.1/$$port && printf 'GET /ready HTTP/1.0\r\n\r\n' >&3 && head -1 <&3 | grep -q ' 200 ' || exit 1; done
    interval: 2s
    timeout: 2s
    start_period: 1h

services:
  nats-1:
    <<: *nats
    command: [--name, nats-1]
    volumes: ["nats-1:/data"]
  nats-2:
    <<: *nats
    command: [--name, nats-2]
    volumes: ["nats-2:/data"]
  nats-3:
    <<: *nats
    command: [--name, nats-3]
    volumes: ["nats-3:/data"]
  ann:
    <<: *server
    command: [serve, --site, ann, --announce, "ann:6379"]
    volumes: ["ann:/data"]
  bob:
    <<: *server
    command: [serve, --site, bob, --announce, "bob:6379"]
    volumes: ["bob:/data"]
  cyd:
    <<: *server
    command: [serve, --site, cyd, --announce, "cyd:6379"]
    volumes: ["cyd:/data"]

# Files keep the secrets out of the process list and of `docker inspect`. This needs Compose 2.23.1 or later.
configs:
  private.conf:
    content: |
      requirepass '${QUIPU_REQUIREPASS:?set the password of clients}'
      shared-log nats://quipu:${NATS_PASSWORD:?set the password of NATS}@nats-1:4222,nats://nats-2:4222,nats://nats-3:4222
  nats.conf:
    content: |
      authorization { user: quipu, password: "${NATS_PASSWORD}" }
      cluster {
        name: quipu
        listen: "0.0.0.0:6222"
        authorization { user: quipu, password: "${NATS_PASSWORD}" }
        routes: [
          "nats://quipu:${NATS_PASSWORD}@nats-1:6222"
          "nats://quipu:${NATS_PASSWORD}@nats-2:6222"
          "nats://quipu:${NATS_PASSWORD}@nats-3:6222"
        ]
      }

secrets:
  secret: { environment: QUIPU_SECRET }

volumes:
  nats-1:
  nats-2:
  nats-3:
  ann:
  bob:
  cyd:
