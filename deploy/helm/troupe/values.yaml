# Number of nodes. Increase it to scale out. To remove the last node, N:
#   1. kubectl exec NAME-0 -- /troupe cluster decommission N --yes --wait
#   2. Decrease replicas.
#   3. kubectl delete pvc data-NAME-N (a removed node cannot restart with its old data)
replicas: 3
# Number of nodes that bootstrap the cluster: 1, 3 or 5. Do not change it after installation.
initialMembers: 3

image:
  repository: ghcr.io/troupe-mq/troupe # not published; set this to an image that you built
  tag: ""            # defaults to the chart's appVersion
  pullPolicy: IfNotPresent
imagePullSecrets: []

storage:
  size: 20Gi
  className: ""      # empty selects the default StorageClass

resources:
  requests: {cpu: 500m, memory: 1Gi}
  limits: {memory: 2Gi}   # the node's memory budget is a third of this; mapped files use the rest

# Node settings for troupe.yaml (docs/reference/configuration.md). Example:
#   default.replication.factor: "3"
settings: {}

# Client security protocol: PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL. Configure certificates and
# SASL mechanisms in settings and env.
security: PLAINTEXT
# Allow unauthenticated clients (PLAINTEXT, or SSL without ssl.client.auth: required) and peers (no
# peerTLS). If false, new nodes fail to start without authentication.
insecure: false
# Names of Secrets to mount at /etc/troupe/secrets/NAME for use in settings.
secrets: []
# Additional environment variables, such as passwords from Secrets.
env: []

# Mutual TLS between nodes. The Secret must contain tls.crt, tls.key and ca.crt (cert-manager format).
# The certificate needs the URI SAN troupe://CLUSTER/node/* (docs/guides/security.md).
peerTLS:
  secretName: ""

# TLS for the metrics, status and admin endpoints, required for HTTP user authentication. The Secret
# must contain tls.crt, tls.key and ca.crt (cert-manager format). The certificate must include
# localhost for CLI commands in the pod (docs/guides/security.md, Admin API).
httpTLS:
  secretName: ""

clusterDomain: cluster.local
serviceAccountName: ""
nodeSelector: {}
tolerations: []
# Topology keys across which pods are spread when possible, in addition to hosts.
topologyKeys: [topology.kubernetes.io/zone]
# With SASL, required client certificates, an authorizer or admin.token, Prometheus must authenticate,
# which requires httpTLS. Alternatively, set "metrics.allow.anonymous": "true". Probes need no
# credentials (docs/guides/security.md, Admin API).
podAnnotations:
  prometheus.io/scrape: "true"
  prometheus.io/port: "9094"
