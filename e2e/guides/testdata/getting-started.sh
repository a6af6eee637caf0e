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
@run start troupe produce
expect '^hello$'
curl -fsSL http://localhost:9094/ > /dev/null
@run start /kill
expect '^hello$'
@run start /restart
expect ': healthy'
