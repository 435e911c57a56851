# A NATS cluster, and three servers that each hold all ranges in two processes, with the files of `quipu init`.
# docs/server/deploy.md#shards has the commands.
# Clients follow redirections to ann, bob and cyd, so they must run in this project's network.
name: quipu-sharded

x-nats: &nats
  # With 2.10.23 to 2.10.29, a node sometimes does not join JetStream, and no stream can be created.
  image: nats:2.12
  restart: unless-stopped
  entrypoint: [/nats-server, --config, /etc/nats/nats.conf]

x-server: &server
  image: quipu
  pull_policy: never
  restart: unless-stopped
  stop_grace_period: 1m
  # The servers stop before NATS, which takes their last writes.
  depends_on: [nats-1, nats-2, nats-3]
  # The image's user reads the mounted files through their group.
  group_add: ["${CLUSTER_GID:?set it to the group of the files}"]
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
    volumes:
      - ${CLUSTER_DIR:?set it to the absolute path of the directory of quipu init}/nats-1:/etc/nats:ro
      - nats-1:/var/lib/nats
  nats-2:
    <<: *nats
    volumes: ["${CLUSTER_DIR}/nats-2:/etc/nats:ro", "nats-2:/var/lib/nats"]
  nats-3:
    <<: *nats
    volumes: ["${CLUSTER_DIR}/nats-3:/etc/nats:ro", "nats-3:/var/lib/nats"]
  ann:
    <<: *server
    volumes: ["${CLUSTER_DIR}/ann:/etc/quipu:ro", "ann:/data", "backups:/backups"]
  bob:
    <<: *server
    volumes: ["${CLUSTER_DIR}/bob:/etc/quipu:ro", "bob:/data", "backups:/backups"]
  cyd:
    <<: *server
    volumes: ["${CLUSTER_DIR}/cyd:/etc/quipu:ro", "cyd:/data", "backups:/backups"]

volumes:
  nats-1:
  nats-2:
  nats-3:
  ann:
  bob:
  cyd:
  backups:
