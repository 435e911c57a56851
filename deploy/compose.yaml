# Three sites with the files of `quipu init`, on the ports 7001 to 7003. docs/server/deploy.md#compose has the commands.
name: quipu

x-site: &site
  image: quipu
  pull_policy: never
  restart: unless-stopped
  stop_grace_period: 1m
  # The image's user reads the mounted files through their group.
  group_add: ["${CLUSTER_GID:?set it to the group of the files}"]
  healthcheck:
    # The image has no HTTP client.
    test:
      - CMD
      - bash
      - -c
      - exec 3<>/dev/tcp/127.0.0.1/9100 && printf 'GET /ready HTTP/1.0\r\n\r\n' >&3 && head -1 <&3 | grep -q ' 200 '
    interval: 2s
    timeout: 2s
    start_period: 1h

services:
  paris:
    <<: *site
    ports: ["127.0.0.1:7001:6379"]
    volumes:
      - ${CLUSTER_DIR:?set it to the absolute path of the directory of quipu init}/paris:/etc/quipu:ro
      - paris:/data
      - backups:/backups
  tokyo:
    <<: *site
    ports: ["127.0.0.1:7002:6379"]
    volumes: ["${CLUSTER_DIR}/tokyo:/etc/quipu:ro", "tokyo:/data", "backups:/backups"]
  oslo:
    <<: *site
    ports: ["127.0.0.1:7003:6379"]
    volumes: ["${CLUSTER_DIR}/oslo:/etc/quipu:ro", "oslo:/data", "backups:/backups"]

volumes:
  paris:
  tokyo:
  oslo:
  backups:
