# Example configuration for node 1 of a three-node cluster. Run troupe server --help for defaults.
node.id: 1
data.dir: /var/lib/troupe
listeners: PLAINTEXT://:9092
advertised.listeners: PLAINTEXT://node1.example:9092
security.insecure: true # allows full access without authentication; see docs/guides/security.md
peers:
  - 1@node1.example:9093
  - 2@node2.example:9093
  - 3@node3.example:9093
