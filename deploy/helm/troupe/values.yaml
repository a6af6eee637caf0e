# Nodes. Pods 0 to founders-1 found the cluster; later ones join it, so this can grow. Before it
# shrinks: kubectl exec NAME-0 -- /troupe cluster decommission N --wait
# and afterwards: kubectl delete pvc data-NAME-N
# for a node that was removed does not start with its old data when this grows again.
replicas: 3
# Never to be changed once the cluster runs: one, three or five.
founders: 3

image:
  repository: ghcr.io/troupe-mq/troupe
  tag: ""            # the chart's appVersion
  pullPolicy: IfNotPresent
imagePullSecrets: []

storage:
  size: 20Gi
  className: ""      # the cluster's default

resources:
  requests: {cpu: 500m, memory: 1Gi}
  limits: {memory: 2Gi}   # the node keeps to a third of it for itself; mapped files use the rest

# Settings of troupe.yaml (docs/reference/configuration.md), such as
#   default.replication.factor: "3"
settings: {}

# How clients connect: PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL, with the settings that belong to it
# in settings and env.
security: PLAINTEXT
# Whether it is meant that clients need not say who they are (PLAINTEXT, or SSL without
# ssl.client.auth: required), or nodes (no peerTLS). New nodes do not start like that otherwise.
insecure: false
# Secrets that settings name files of: each is at /etc/troupe/secrets/NAME.
secrets: []
# More variables of the pods, such as passwords from secrets.
env: []

# Links between nodes by mutual TLS. The secret has tls.crt, tls.key and ca.crt, as cert-manager makes
# them, with the URI name troupe://CLUSTER/node/* (docs/guides/security.md).
peerTLS:
  secretName: ""

# Metrics, status and what operators ask, over TLS, where users can say who they are: with an authorizer
# Prometheus has to. The secret has tls.crt, tls.key and ca.crt, as cert-manager makes them, with
# localhost among its names, by which commands in the pod ask (docs/guides/security.md, Admin API).
httpTLS:
  secretName: ""

clusterDomain: cluster.local
serviceAccountName: ""
nodeSelector: {}
tolerations: []
# Pods are spread over nodes and, as far as possible, over these.
topologyKeys: [topology.kubernetes.io/zone]
# With an authorizer in settings, Prometheus has to say who it is, which takes httpTLS, or
# "metrics.allow.anonymous": "true" be set (docs/guides/security.md, Admin API).
podAnnotations:
  prometheus.io/scrape: "true"
  prometheus.io/port: "9094"
