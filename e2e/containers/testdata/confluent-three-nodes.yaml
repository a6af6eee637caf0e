# Three combined nodes, with the paths of confluentinc/cp-kafka.
x-node: &node
  image: ${TROUPE_IMAGE}
  healthcheck:
    test: [CMD, kafka-topics, --bootstrap-server, "localhost:19092", --list]
    interval: 2s
    retries: 60

x-settings: &settings
  CLUSTER_ID: MkU3OEVBNTcwNTJENDM2Qk
  KAFKA_PROCESS_ROLES: broker,controller
  KAFKA_CONTROLLER_QUORUM_VOTERS: 1@kafka1:9093,2@kafka2:9093,3@kafka3:9093
  KAFKA_LISTENERS: PLAINTEXT://:19092,CONTROLLER://:9093,PLAINTEXT_HOST://:9092
  KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,PLAINTEXT_HOST:PLAINTEXT
  KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
  KAFKA_INTER_BROKER_LISTENER_NAME: PLAINTEXT
  KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR: 3
  KAFKA_MIN_INSYNC_REPLICAS: 2
  KAFKA_GROUP_INITIAL_REBALANCE_DELAY_MS: 0
  KAFKA_HEAP_OPTS: -Xmx512m
  KAFKA_JMX_PORT: 9101
  KAFKA_LOG_DIRS: /tmp/kraft-combined-logs

services:
  kafka1:
    <<: *node
    ports: ["127.0.0.1:9092:9092"]
    volumes: [kafka1:/tmp/kraft-combined-logs]
    environment:
      <<: *settings
      KAFKA_NODE_ID: 1
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://kafka1:19092,PLAINTEXT_HOST://localhost:9092
  kafka2:
    <<: *node
    ports: ["127.0.0.1:9102:9092"]
    volumes: [kafka2:/tmp/kraft-combined-logs]
    environment:
      <<: *settings
      KAFKA_NODE_ID: 2
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://kafka2:19092,PLAINTEXT_HOST://localhost:9102
  kafka3:
    <<: *node
    ports: ["127.0.0.1:9112:9092"]
    volumes: [kafka3:/tmp/kraft-combined-logs]
    environment:
      <<: *settings
      KAFKA_NODE_ID: 3
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://kafka3:19092,PLAINTEXT_HOST://localhost:9112
  create-topics:
    image: ${TROUPE_IMAGE}
    depends_on:
      kafka1: {condition: service_healthy}
      kafka2: {condition: service_healthy}
      kafka3: {condition: service_healthy}
    command:
      - bash
      - -ec
      - |
        cub kafka-ready -b kafka1:19092 3 120
        kafka-topics --bootstrap-server kafka1:19092 --create --if-not-exists --topic orders \
          --partitions 4 --replication-factor 3
        kafka-topics --bootstrap-server kafka1:19092 --describe --topic orders

volumes: {kafka1: , kafka2: , kafka3: }
