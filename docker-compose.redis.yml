# Opens the Redis port of each node of docker-compose.yml, on loopback. docs/redis-reference.md has the commands.
#
#   export COMPOSE_FILE=docker-compose.yml:docker-compose.redis.yml
#   docker compose up -d            # or docker-compose up -d, 1.29 and later
#   redis-cli -p 6381 SET greeting hello

x-redis: &redis
  RINGKV_REDIS: 0.0.0.0:6379

services:
  n1:
    environment: *redis
    ports: ["127.0.0.1:${RINGKV_REDIS_PORT1-6381}:6379"] # an empty RINGKV_REDIS_PORT1 lets docker choose the port
  n2:
    environment: *redis
    ports: ["127.0.0.1:${RINGKV_REDIS_PORT2-6382}:6379"]
  n3:
    environment: *redis
    ports: ["127.0.0.1:${RINGKV_REDIS_PORT3-6383}:6379"]
  n4:
    environment: *redis
    ports: ["127.0.0.1:${RINGKV_REDIS_PORT4-6384}:6379"]
