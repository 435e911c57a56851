# Three sites from one template, on the ports 7001 to 7003. docs/server/deploy.md explains it.
#   docker build --file deploy/Dockerfile --tag quipu .
#   QUIPU_REQUIREPASS=PASSWORD QUIPU_SECRET=SECRET docker compose --file deploy/compose.yaml up --wait
name: quipu

x-site: &site
  image: quipu
  pull_policy: never
  restart: unless-stopped
  stop_grace_period: 1m
  environment:
    QUIPU_PEER: paris:6379,tokyo:6379,oslo:6379
    QUIPU_FAILOVER: "yes"
    # A majority has each acknowledged write. List the prefixes that must work in a partition instead.
    QUIPU_CONSISTENCY: strong,likes:=local,cart:=local
    QUIPU_METRICS: 0.0.0.0:9100
    QUIPU_CONFIG: /etc/quipu/private.conf
    QUIPU_SECRET_FILE: /etc/quipu/secret
  configs: [{ source: private.conf, target: /etc/quipu/private.conf }]
  secrets: [{ source: secret, target: /etc/quipu/secret }]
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
    command: [serve, --site, paris, --announce, "paris:6379"]
    ports: ["127.0.0.1:7001:6379"]
    volumes: ["paris:/data"]
  tokyo:
    <<: *site
    command: [serve, --site, tokyo, --announce, "tokyo:6379"]
    ports: ["127.0.0.1:7002:6379"]
    volumes: ["tokyo:/data"]
  oslo:
    <<: *site
    command: [serve, --site, oslo, --announce, "oslo:6379"]
    ports: ["127.0.0.1:7003:6379"]
    volumes: ["oslo:/data"]

# Files keep the secrets out of the process list and of `docker inspect`. This needs Compose 2.23.1 or later.
configs:
  private.conf:
    content: |
      requirepass '${QUIPU_REQUIREPASS:?set the password of clients}'

secrets:
  secret: { environment: QUIPU_SECRET }

volumes:
  paris:
  tokyo:
  oslo:
