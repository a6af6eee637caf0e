# One member of three. Everything else has a default: troupe server --help.
node.id: 1
data.dir: /var/lib/troupe
listeners: PLAINTEXT://:9092
advertised.listeners: PLAINTEXT://node1.example:9092
security.insecure: true # whoever reaches the node may do everything; docs/guides/security.md closes it
peers:
  - 1@node1.example:9093
  - 2@node2.example:9093
  - 3@node3.example:9093
