# Values that fit the chart into the sandbox.
image: {repository: localhost/troupe, tag: installed, pullPolicy: Never}
resources:
  requests: {cpu: 100m, memory: 256Mi}
settings:
  disk.ballast.bytes: 0
  offsets.topic.num.partitions: 3
  rebuild.bytes.per.second: 262144 # lets the tests observe a rebuild
