# Three members on one machine, for development: docker compose -f deploy/compose.yaml up --wait
name: quorate

x-member: &member
  image: quorate:0.12.0
  # No registry has this image. Only quorate-0 builds it, because parallel builds of one tag conflict.
  pull_policy: never
  restart: unless-stopped
  stop_grace_period: 30s
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  healthcheck:
    # Podman 4.3 splits the arguments at spaces.
    test:
      [
        CMD,
        node,
        -e,
        "fetch('http://127.0.0.1:2381/readyz?exclude=data_corruption').then((answer)=>process.exit(answer.ok?0:1))",
      ]
    interval: 30s
    start_period: 60s
    start_interval: 1s

x-environment: &environment
  QUORATE_INITIAL_CLUSTER: quorate-0=http://quorate-0:2380,quorate-1=http://quorate-1:2380,quorate-2=http://quorate-2:2380
  QUORATE_LISTEN_CLIENT_URLS: http://0.0.0.0:2379
  QUORATE_LISTEN_PEER_URLS: http://0.0.0.0:2380
  QUORATE_LISTEN_METRICS_URLS: http://0.0.0.0:2381
  QUORATE_AUTO_COMPACTION_RETENTION: 24h

services:
  quorate-0:
    <<: *member
    build:
      context: ..
      dockerfile: deploy/docker/Dockerfile
    hostname: quorate-0
    environment:
      <<: *environment
      QUORATE_NAME: quorate-0
      QUORATE_INITIAL_ADVERTISE_PEER_URLS: http://quorate-0:2380
      QUORATE_ADVERTISE_CLIENT_URLS: http://quorate-0:2379
    ports: ["127.0.0.1:2379:2379"]
    volumes: ["data-0:/var/lib/quorate"]
  quorate-1:
    <<: *member
    hostname: quorate-1
    environment:
      <<: *environment
      QUORATE_NAME: quorate-1
      QUORATE_INITIAL_ADVERTISE_PEER_URLS: http://quorate-1:2380
      QUORATE_ADVERTISE_CLIENT_URLS: http://quorate-1:2379
    ports: ["127.0.0.1:22379:2379"]
    volumes: ["data-1:/var/lib/quorate"]
  quorate-2:
    <<: *member
    hostname: quorate-2
    environment:
      <<: *environment
      QUORATE_NAME: quorate-2
      QUORATE_INITIAL_ADVERTISE_PEER_URLS: http://quorate-2:2380
      QUORATE_ADVERTISE_CLIENT_URLS: http://quorate-2:2379
    ports: ["127.0.0.1:32379:2379"]
    volumes: ["data-2:/var/lib/quorate"]

volumes:
  data-0:
  data-1:
  data-2:
