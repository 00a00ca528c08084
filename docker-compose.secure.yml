# Adds TLS and credentials to docker-compose.yml. The nodes run as user 65532, who must be able to read the secret:
#
#   ringkv secret cluster.secret && sudo chown 65532 cluster.secret
#   export COMPOSE_FILE=docker-compose.yml:docker-compose.secure.yml
#   docker compose up -d            # or docker-compose up -d, 1.29 and later
#   docker compose exec -T n1 /ringkv ca > ca.pem
#   docker compose exec -T n1 /ringkv token create shop --read shop/ --write shop/ > shop.token
#
# Commands in the nodes' containers have all rights. docs/security.md says how programs use ca.pem and tokens.
#
# The archiver needs ca.pem and a token of its own. docker-compose warns while these files are missing, but the nodes do not need them.
# The token cannot write keys, so a restore needs the secret:
#
#   docker compose exec -T n1 /ringkv token create archiver --backup > archive.token
#   chmod 600 archive.token && sudo chown 65532 archive.token
#   docker compose up -d archiver
#   docker compose run --rm -v "$PWD/cluster.secret:/secret:ro" archiver restore /data/archive --at latest --secret-file /secret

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
    secrets: [archive-token, ca]
    environment:
      RINGKV_TOKEN_FILE: /run/secrets/archive-token
      RINGKV_CA: /run/secrets/ca

secrets:
  cluster:
    file: ${RINGKV_SECRET_FILE:-cluster.secret}
  archive-token:
    file: ${ARCHIVE_TOKEN_FILE:-archive.token}
  ca:
    file: ${RINGKV_CA:-ca.pem}
