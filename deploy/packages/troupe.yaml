# A cluster of one, for clients on this machine. For a cluster of several see
# https://github.com/troupe-mq/troupe/blob/main/docs/guides/deployment.md; every setting: troupe server --help
data.dir: /var/lib/troupe
listeners: PLAINTEXT://127.0.0.1:9092
