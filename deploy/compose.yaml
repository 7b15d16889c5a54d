# Three nodes on this machine, in a clone: docker compose -f deploy/compose.yaml up --wait
name: quorate

x-node: &node
  image: quorate
  depends_on:
    secret:
      condition: service_completed_successfully
  restart: unless-stopped
  # Longer than `timeouts.drain`, in which a node completes in-flight requests.
  stop_grace_period: 30s
  # Signals that come before the node can take them are not lost then.
  init: true
  mem_limit: 2g
  healthcheck:
    test: [CMD, quorate, api, /readyz]
    interval: 10s
    timeout: 10s
    start_period: 2m

x-settings: &settings
  QUORATE_CLUSTER: main
  # Names, since the address of a container changes when it is replaced. To use more than three cores, add `processes: 2` or more to each.
  # `announce` is the published port, to which programs on this machine are sent. Other containers are sent to `host`.
  QUORATE_NODES: |-
    [{ id: n1, host: n1, announce: "127.0.0.1:8081" },
     { id: n2, host: n2, announce: "127.0.0.1:8082" },
     { id: n3, host: n3, announce: "127.0.0.1:8083" }]
  QUORATE_BIND: 0.0.0.0
  QUORATE_SECRET_FILE: /opt/quorate/secret/cluster.secret

services:
  # Builds the image, and creates the cluster's secret at the first start.
  secret:
    image: quorate
    build:
      context: ..
      dockerfile: deploy/Dockerfile
    working_dir: /opt/quorate/data
    entrypoint: [sh, -c, '[ -f cluster.secret ] || quorate init --hosts n1,n2,n3']
    # Where the image has a folder, its owner becomes that of the volume: so the node's user can write it.
    volumes: ['secret:/opt/quorate/data']

  n1:
    <<: *node
    hostname: n1
    environment: { <<: *settings, QUORATE_ID: n1 }
    # Only this machine reaches them. Programs need a token: quorate token --help
    ports: ["127.0.0.1:8081:8081"]
    volumes: ["n1:/opt/quorate/data", "secret:/opt/quorate/secret:ro"]

  n2:
    <<: *node
    hostname: n2
    environment: { <<: *settings, QUORATE_ID: n2 }
    ports: ["127.0.0.1:8082:8081"]
    volumes: ["n2:/opt/quorate/data", "secret:/opt/quorate/secret:ro"]

  n3:
    <<: *node
    hostname: n3
    environment: { <<: *settings, QUORATE_ID: n3 }
    ports: ["127.0.0.1:8083:8081"]
    volumes: ["n3:/opt/quorate/data", "secret:/opt/quorate/secret:ro"]

volumes:
  n1:
  n2:
  n3:
  secret:
