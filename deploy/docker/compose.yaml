# Local three-node cluster: ./task image && docker compose -f deploy/docker/compose.yaml up
# Connect to localhost:9092 from the host or node1:19092 from other containers. Authentication is
# disabled, so ports are published only on the loopback interface. The console is at http://localhost:9094.
x-node: &node
  image: ${TROUPE_IMAGE:-troupe:0.1.0}
  restart: unless-stopped
  stop_grace_period: 20s

x-settings: &settings
  TROUPE_SECURITY_INSECURE: "true"
  TROUPE_PEERS: 1@node1:9093,2@node2:9093,3@node3:9093
  TROUPE_CONTROL_LISTEN: :9093
  TROUPE_HTTP_LISTEN: :9094
  TROUPE_BULK_LISTEN: :9095
  # The host's browser is a remote client. The console reaches the other nodes through the first listener.
  TROUPE_CONSOLE_ENABLED: "true"
  TROUPE_LISTENER_SECURITY_PROTOCOL_MAP: PLAINTEXT:PLAINTEXT,DOCKER:PLAINTEXT

services:
  node1:
    <<: *node
    ports: ["127.0.0.1:9092:9092", "127.0.0.1:9094:9094"]
    volumes: [node1:/var/lib/troupe]
    environment:
      <<: *settings
      TROUPE_NODE_ID: 1
      TROUPE_LISTENERS: DOCKER://:19092,PLAINTEXT://:9092
      TROUPE_ADVERTISED_LISTENERS: DOCKER://node1:19092,PLAINTEXT://localhost:9092
  node2:
    <<: *node
    ports: ["127.0.0.1:9102:9102"]
    volumes: [node2:/var/lib/troupe]
    environment:
      <<: *settings
      TROUPE_NODE_ID: 2
      TROUPE_LISTENERS: DOCKER://:19092,PLAINTEXT://:9102
      TROUPE_ADVERTISED_LISTENERS: DOCKER://node2:19092,PLAINTEXT://localhost:9102
  node3:
    <<: *node
    ports: ["127.0.0.1:9112:9112"]
    volumes: [node3:/var/lib/troupe]
    environment:
      <<: *settings
      TROUPE_NODE_ID: 3
      TROUPE_LISTENERS: DOCKER://:19092,PLAINTEXT://:9112
      TROUPE_ADVERTISED_LISTENERS: DOCKER://node3:19092,PLAINTEXT://localhost:9112

volumes: {node1: , node2: , node3: }
