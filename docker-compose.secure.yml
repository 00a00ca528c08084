# Adds TLS and credentials to docker-compose.yml. The nodes run as user 65532, who must be able to read the secret:
#
#   ringkv secret cluster.secret && sudo chown 65532 cluster.secret
#   export COMPOSE_FILE=docker-compose.yml:docker-compose.secure.yml
#   docker compose up -d            # or docker-compose up -d, 1.29 and later
#   docker compose exec -T n1 /ringkv ca > ca.pem
#   docker compose exec -T n1 /ringkv token create shop --read shop/ --write shop/ > shop.token
#
# Commands in the containers have all rights. docs/security.md says how programs use ca.pem and tokens.

x-secured: &secured
  RINGKV_SECRET_FILE: /run/secrets/cluster
  RINGKV_INSECURE: "false"

services:
  n1:
    secrets: [cluster]
    environment: *secured
  n2:
    secrets: [cluster]
    environment: *secured
  n3:
    secrets: [cluster]
    environment: *secured
  n4:
    secrets: [cluster]
    environment: *secured
  archiver:
    secrets: [cluster]
    environment:
      RINGKV_SECRET_FILE: /run/secrets/cluster

secrets:
  cluster:
    file: ${RINGKV_SECRET_FILE:-cluster.secret}
