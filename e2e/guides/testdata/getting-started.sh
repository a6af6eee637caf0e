# Use the real task scripts, but skip the build.
cd ~/troupe
rm task
mkdir .ci
cp "$3/task" .
cp "$3/.ci/run-cluster" .ci
ln -s /bin/true .ci/build
{
  @paste start ./task run-cluster
} > dev.log 2>&1 &
await 127.0.0.1:9097 cat dev.log
@run start topic create
expect 'created, partitions: 1, replicas: 3'

# installPythonClient has already run this step.
@skip start pip install
cat > data/order.py << 'PYTHON'
@paste start from confluent_kafka
PYTHON
@run start tea coffee juice
expect '^stored juice at offset 2$'

@run start --num 1
expect '^tea$'
@run start group describe
expect '^orders +0 +1 +3 +2 '
curl -fsSL http://localhost:9094/ > /dev/null

@run start /kill
@run start order.py water
expect '^stored water at offset 3$'
[ "$(grep -Ex '[a-z]+' ~/output | xargs)" = 'coffee juice water' ]
@fail start bin/troupe cluster status
expect '^cause +node 2 is down or unreachable'

@run start traceparent=
expect 'partition 0, offset 4$'
trace=$(grep -o 'http://localhost:9094/console/traces/[0-9a-f]*' "$3/docs/getting-started.md")
await 'follower write' curl -fsS "$trace"
expect 'Node 2 did not respond'
[ "$(grep -o 'write and fsync' ~/output | wc -l)" = 2 ]

@run start /restart
expect ': healthy'
