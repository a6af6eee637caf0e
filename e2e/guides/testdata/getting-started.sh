{
  @paste start troupe dev --nodes
} > dev.log 2>&1 &
await 127.0.0.1:9097 cat dev.log
@run start topic create
expect '^hello$'
curl -fsSL http://localhost:9094/ > /dev/null
@run start /kill
expect '^hello$'
@run start /restart
expect ': healthy'
