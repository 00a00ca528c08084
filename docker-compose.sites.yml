# Two sites on one machine, to try a failover: docs/failover.md. Each has one node. They share no network, only the archive.
#
#   export COMPOSE_FILE=docker-compose.sites.yml
#   docker compose up -d                                              # or docker-compose up -d, 1.29 and later
#   curl -X PUT --data-binary hello http://127.0.0.1:8181/v1/kv/greeting
#   docker compose exec b /ringkv status                              # repeat it until the standby is ready, and wait 5 s more
#
#   docker compose kill a archiver-a                                  # site A is lost
#   docker compose run --rm follower standby promote /data/archive
#   curl http://127.0.0.1:8281/v1/kv/greeting
#
#   docker compose down --volumes
#
# The dashboards are at http://127.0.0.1:8181/ui/ and http://127.0.0.1:8281/ui/. The nodes have no secret file, so only loopback is
# published. The service "follower" is the standby's loader. Stop it before "ringkv restore --undo" at b, or its restart loads the archive
# again.

x-container: &container
  image: ${RINGKV_IMAGE:-ringkv:latest}
  pull_policy: never
  restart: on-failure # the loader exits with 1 until the archive exists, and with 0 after the promotion
  read_only: true
  tmpfs: [/tmp]
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]

x-node: &node
  RINGKV_INSECURE: "true"

services:
  a:
    <<: *container
    build: . # for all containers: builds of one tag at the same time can fail
    environment:
      <<: *node
      RINGKV_NAME: a
      RINGKV_ADVERTISE: a
    networks: [site-a]
    # An empty RINGKV_PORT1 lets docker choose the port.
    ports: ["127.0.0.1:${RINGKV_PORT1-8181}:8080"]
    volumes: ["a:/data"]

  archiver-a: # docker-compose.yml has the same project name, so a service "archiver" would replace its archiver
    <<: *container
    command: [archive, run, /data/archive]
    environment:
      RINGKV_NODES: a:8080
    healthcheck:
      disable: true # the health of a tells when the archive is behind
    networks: [site-a]
    volumes: ["archive-of-a:/data"]

  b:
    <<: *container
    environment:
      <<: *node
      RINGKV_NAME: b
      RINGKV_ADVERTISE: b
    networks: [site-b]
    ports: ["127.0.0.1:${RINGKV_PORT2-8281}:8080"]
    volumes: ["b:/data"]

  follower:
    <<: *container
    command: [standby, run, /data/archive]
    environment:
      RINGKV_NODES: b:8080
    healthcheck:
      disable: true # the health of b tells when the standby is behind
    networks: [site-b]
    volumes: ["archive-of-a:/data:ro"]

networks:
  site-a:
  site-b:

volumes:
  a:
  b:
  archive-of-a:
