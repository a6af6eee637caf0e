# Single-node cluster for local clients. For multiple nodes, see docs/guides/deployment.md in the
# source repository. Run troupe server --help to list all settings.
data.dir: /var/lib/troupe
listeners: PLAINTEXT://127.0.0.1:9092
