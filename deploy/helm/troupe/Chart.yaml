apiVersion: v2
name: troupe
description: A Kafka-compatible message broker with Raft replication
type: application
version: 0.1.0
appVersion: latest
home: https://github.com/troupe-mq/troupe
keywords: [kafka, broker, streaming, raft]
