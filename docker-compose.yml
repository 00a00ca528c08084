# Three nodes on a private network: docker compose up (or docker-compose up, 1.29 and later). Then any node answers:
#
#   curl -X PUT --data-binary hello http://127.0.0.1:8081/v1/kv/greeting
#   curl http://127.0.0.1:8082/v1/kv/greeting
#
# The nodes have no secret file, so only loopback is published; nodes talk to each other on the network that compose makes.
# A node answers requests for its service's name, localhost and IP addresses. List any other name in RINGKV_ALLOW_HOST.
# A node taken off that network by hand needs its name back: docker network connect --alias n3 <network> <container>.

x-node: &node
  image: ${RINGKV_IMAGE:-ringkv:latest}
  pull_policy: never
  restart: unless-stopped
  read_only: true
  tmpfs: [/tmp] # "ringkv import -" keeps its input here
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  stop_grace_period: 30s
  networks: [ringkv]

# Nodes with empty volumes form the cluster together, once all three are there. One that lost its volume later joins the others.
x-forming: &forming
  RINGKV_JOIN: n1:7946,n2:7946,n3:7946
  RINGKV_EXPECT: "3"
  RINGKV_INSECURE: "true"

services:
  n1:
    <<: *node
    build: . # for all nodes: builds of one tag at the same time can fail
    environment:
      <<: *forming
      RINGKV_NAME: n1
      RINGKV_ADVERTISE: n1
    # An empty RINGKV_PORT1 lets docker choose the port.
    ports: ["127.0.0.1:${RINGKV_PORT1-8081}:8080"]
    volumes: ["n1:/data"]

  n2:
    <<: *node
    environment:
      <<: *forming
      RINGKV_NAME: n2
      RINGKV_ADVERTISE: n2
    ports: ["127.0.0.1:${RINGKV_PORT2-8082}:8080"]
    volumes: ["n2:/data"]

  n3:
    <<: *node
    environment:
      <<: *forming
      RINGKV_NAME: n3
      RINGKV_ADVERTISE: n3
    ports: ["127.0.0.1:${RINGKV_PORT3-8083}:8080"]
    volumes: ["n3:/data"]

  # Not part of the cluster until somebody asks for it by name. For a fifth node copy this, and the line under volumes.
  #
  #   docker compose up -d n4
  #   docker compose exec n1 /ringkv remove n4 && docker compose rm -fs n4 && docker volume rm ringkv_n4
  #
  # The name of the volume begins with that of the project, which is this directory's name.
  n4:
    <<: *node
    profiles: [n4]
    environment:
      <<: *forming
      RINGKV_EXPECT: "0"
      RINGKV_NAME: n4
      RINGKV_ADVERTISE: n4
    ports: ["127.0.0.1:${RINGKV_PORT4-8084}:8080"]
    volumes: ["n4:/data"]

  # A continuous backup, once somebody asks for it by name: docs/archive.md. By default it goes to a volume, which undoes mistakes but
  # does not outlast this machine. For a bucket, export ARCHIVE_TARGET, AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY first.
  #
  #   docker compose up -d archiver
  #   docker compose exec archiver /ringkv archive status /data/archive
  archiver:
    <<: *node
    profiles: [archiver]
    command: [archive, run, "${ARCHIVE_TARGET:-/data/archive}"]
    environment:
      RINGKV_NODES: n1:8080,n2:8080,n3:8080
      AWS_ACCESS_KEY_ID:
      AWS_SECRET_ACCESS_KEY:
    healthcheck:
      disable: true # the cluster's health tells when the archive is behind
    volumes: ["archive:/data"]

networks:
  ringkv:

volumes:
  n1:
  n2:
  n3:
  n4:
  archive:
