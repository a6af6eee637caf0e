apiVersion: v2
name: troupe
description: A Kafka-compatible message broker with Raft replication
type: application
version: 0.1.0
appVersion: 0.1.0
kubeVersion: ">=1.28-0"
home: https://github.com/troupe-mq/troupe
keywords: [kafka, broker, streaming, raft]
