# Three Redis servers, three daemons and a forwarder on one Docker host. docs/machines/install.md explains how to use them.
#
#   docker build -f deploy/Containerfile -t vedette .
#   docker compose -f deploy/compose.yaml up -d
#
# The primary is at localhost:6379, and the page at http://localhost:9355/.
#
# The containers have fixed addresses, because a stopped container has no name
# in Docker's DNS. If this subnet is in use, replace 172.28.79 everywhere in this file.

name: vedette

# Each server keeps its role in redis.conf, which a failover rewrites. With --replicaof on the command line, a restart
# would undo the failover.
x-server: &server
  image: docker.io/library/redis:7
  user: redis
  working_dir: /data
  restart: unless-stopped
  entrypoint: [sh, -ec]
  command:
    - |
      test -e redis.conf || printf '%s\n' 'protected-mode no' 'appendonly yes' 'min-replicas-to-write 1' \
        'repl-diskless-sync-delay 0' "$$FIRST_ROLE" >redis.conf
      exec redis-server redis.conf
  healthcheck:
    test: [CMD, redis-cli, ping]
    interval: 2s
    retries: 30

# The first start writes the daemon's file, and a token of its own. Connections to a mapped port come from the
# gateway, so the daemon accepts tokens from there. That is safe while the ports are mapped to 127.0.0.1 only.
x-daemon: &daemon
  image: vedette
  pull_policy: never
  working_dir: /data
  restart: unless-stopped
  entrypoint: [sh, -ec]
  command:
    - |
      test -e sentinel.conf || vedette init 172.28.79.11:6379 --admin 0.0.0.0:9355
      exec vedette sentinel.conf --vedette admin-token-from 172.28.79.1
  depends_on:
    redis-1: {condition: service_healthy}

services:
  redis-1:
    <<: *server
    environment: {FIRST_ROLE: ""}
    volumes: ["redis-1:/data"]
    networks: {default: {ipv4_address: 172.28.79.11}}
  redis-2:
    <<: *server
    environment: {FIRST_ROLE: replicaof 172.28.79.11 6379}
    volumes: ["redis-2:/data"]
    networks: {default: {ipv4_address: 172.28.79.12}}
  redis-3:
    <<: *server
    environment: {FIRST_ROLE: replicaof 172.28.79.11 6379}
    volumes: ["redis-3:/data"]
    networks: {default: {ipv4_address: 172.28.79.13}}
  vedette-1:
    <<: *daemon
    ports: ["127.0.0.1:9355:9355"]
    volumes: ["vedette-1:/data"]
    networks: {default: {ipv4_address: 172.28.79.21}}
  vedette-2:
    <<: *daemon
    ports: ["127.0.0.1:9356:9355"]
    volumes: ["vedette-2:/data"]
    networks: {default: {ipv4_address: 172.28.79.22}}
  vedette-3:
    <<: *daemon
    ports: ["127.0.0.1:9357:9355"]
    volumes: ["vedette-3:/data"]
    networks: {default: {ipv4_address: 172.28.79.23}}
  # One address for clients without Sentinel support. It needs --allow-anyone, because the servers have no password.
  forwarder:
    <<: *daemon
    command: ["exec vedette forward mymaster --listen 0.0.0.0:6379 --allow-anyone"]
    environment: {VEDETTE_AT: "172.28.79.21:26379,172.28.79.22:26379,172.28.79.23:26379"}
    ports: ["127.0.0.1:6379:6379"]
    networks: {default: {ipv4_address: 172.28.79.31}}

networks:
  default:
    ipam:
      config:
        # Containers that you add get their addresses from ip_range, so they can't take those of stopped ones.
        - subnet: 172.28.79.0/24
          gateway: 172.28.79.1
          ip_range: 172.28.79.128/25

volumes:
  redis-1:
  redis-2:
  redis-3:
  vedette-1:
  vedette-2:
  vedette-3:
