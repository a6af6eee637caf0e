# shellcheck shell=bash
# The nodes run in this network namespace. HAProxy and the clients run in a second one, whose hosts
# file has only the public names.
root=$3
PATH=$PATH:/usr/sbin:/sbin
mount -t proc proc /proc # nsenter needs the process IDs of this PID namespace.
unshare --net --mount sleep infinity &
public=$!
outside() { nsenter --target "$public" --net --mount --wd="$PWD" "$@"; }
await sleep cat "/proc/$public/comm"

ip link add private type veth peer name balancer netns "$public"
ip link set private up
for n in 1 2 3; do
  ip address add "10.0.0.$n/24" dev private
  echo "10.0.0.$n kafka-$n.example.com"
done > private.hosts
mount --bind private.hosts /etc/hosts

echo 203.0.113.1 {node-1,node-2,node-3,kafka,console,registry}.public.example.com > public.hosts
outside mount --bind public.hosts /etc/hosts
outside ip -batch - << 'END'
link set lo up
link set balancer up
address add 10.0.0.100/24 dev balancer
address add 203.0.113.1/24 dev lo
END

@run deployment mkdir -m 700 ~/troupe-admin
@run deployment kafka-1.example.com
echo 'CONF=. DATA=data' >> env.sh
@run deployment tls init
@run deployment configure-node.sh
@run balancer troupe tls node
for n in 1 2 3; do
  # The nodes share a network namespace, so each binds only its own address.
  sed -i "s/0\.0\.0\.0/10.0.0.$n/g" "node-$n/troupe.yaml"
  printf '%s\n' 'offsets.topic.num.partitions: 3' 'audit.log: audit.log' >> "node-$n/troupe.yaml"
done
@run deployment env -i PATH
@run deployment troupe broker list
@run deployment user create billing

outside haproxy -db -f "$root/deploy/haproxy/haproxy.cfg" > haproxy.log 2>&1 &
troupe() { outside troupe "$@"; }
https() { outside curl -sS --cacert tls/ca.crt "$@"; }
status_of() { https -o /dev/null -w '%{http_code}\n' "$@"; }
console=https://console.public.example.com
registry=https://registry.public.example.com
await 200 status_of $console/readyz
await 200 status_of -u "admin:$(cat admin.password)" $registry/subjects

@run balancer profile set public
expect ': healthy'
export TROUPE_PROFILE=public
if grep WARNING ~/output; then exit 1; fi

step 'exporting Avro records through the public registry'
echo '{"type": "record", "name": "Payment", "fields": [{"name": "total", "type": "int"}]}' > payment.avsc
{
  troupe topic create payments
  troupe registry schema create payments-value --schema payment.avsc
} > ~/output 2>&1
await written troupe produce payments '{"total": 9}'
troupe topic export payments > ~/output 2>&1
expect Payment

step 'checking that health checks leave no trace'
if grep -E 'PROXY|handshake|client connection|authentica' node-*/troupe.log | grep 10.0.0.100; then exit 1; fi

step 'identifying twenty clients with a wrong password'
connect_from() { outside ip route replace local 203.0.113.1 dev lo table local src "$1"; }
for client in 203.0.113.{101..120}; do
  connect_from "$client"
  if troupe topic list -X sasl.username=admin -X sasl.password=old > ~/output 2>&1; then exit 1; fi
  expect 'authentication failed'

  # Together, the clients exceed the limits of one address on each node.
  status_of -u admin:old "$console/console/?attempt=[1-10]" "$registry/subjects?attempt=[1-10]" > ~/output
  status_of -H 'Authorization: Bearer old' "$console/admin/status?attempt=[1-20]" > ~/output
  expect 401
  if grep -w 429 ~/output; then exit 1; fi
done
count_clients() { cat node-*/"$1" | grep "$2" | grep -Eo '203\.0\.113\.1[0-9]{2}' | sort -u | wc -l; }
await '^20$' count_clients troupe.log 'login_failed.*PUBLIC'
await '^20$' count_clients audit.log HTTP

step 'checking that a locked-out client affects no other client'
connect_from 203.0.113.121
await 429 status_of -H 'Authorization: Bearer old' "$console/admin/status?attempt=[1-200]"
connect_from 203.0.113.2
{
  https -f -H "Authorization: Bearer $(cat admin.token)" $console/admin/status
  https -f -u "admin:$(cat admin.password)" $console/console/topics $registry/subjects
  troupe topic list
} > ~/output 2>&1

step 'checking that ACLs see the address of the client'
troupe acl create --allow billing --host 203.0.113.2 --operation describe --topic payments > ~/output 2>&1
billing=(-X sasl.username=billing -X sasl.password.file=billing.password)
await payments troupe topic list "${billing[@]}"
connect_from 203.0.113.3
troupe topic list "${billing[@]}" > ~/output 2>&1
if grep payments ~/output; then exit 1; fi

step 'checking that a direct client cannot choose its address'
curl -fsS --cacert tls/ca.crt "$(admin_url 1)/healthz" > ~/output 2>&1
if curl -sS --cacert tls/ca.crt --haproxy-protocol "$(admin_url 1)/healthz" > ~/output 2>&1; then exit 1; fi

step 'starting the clients'
password=$(cat admin.password)
cat > java.properties << END
security.protocol=SASL_SSL
sasl.mechanism=SCRAM-SHA-512
sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username=admin password="$password";
ssl.truststore.type=PEM
ssl.truststore.location=tls/ca.crt
END
cat > librdkafka.properties << END
security.protocol=SASL_SSL
sasl.mechanism=SCRAM-SHA-512
sasl.username=admin
sasl.password=$password
ssl.ca.location=tls/ca.crt
END

# drive LIBRARY COMMAND... runs a driver of e2e/clients, and sends records until the file "stop" exists.
drive() {
  local id=0
  {
    printf '%s\n' 'producer acknowledged' "consumer $1 $1"
    until [ -e stop ]; do
      id=$((id + 1))
      echo "send acknowledged $1 $((id % 3)) $id"
      sleep 0.1
    done
    echo "$id" > "$1.sent"
    sleep infinity
  } | outside env CLIENT_PROPERTIES="$1.properties" "${@:2}" kafka.public.example.com:443 > "$1.out" 2> "$1.log"
}
libraries=(java librdkafka franz)
for name in "${libraries[@]}" cli; do
  troupe topic create "$name" --partitions 3 --replicas 3 > ~/output 2>&1
  await "$name" troupe group reset "$name" --to start --topic "$name" --yes
done
drivers=$root/e2e/clients/testdata
drive java java -Xmx256m -XX:TieredStopAtLevel=1 -Dlog4j2.configurationFile="$drivers/java/log4j2.xml" \
  -cp "$KAFKA_JARS/*" "$drivers/java/Continuity.java" &
drive librdkafka ~/troupe/data/venv/bin/python "$drivers/continuity.py" librdkafka &
drive franz SASL_MECHANISM=SCRAM-SHA-512 SASL_USER=admin SASL_PASSWORD="$password" SSL_CA=tls/ca.crt "$FRANZ" serve &
troupe consume cli --group cli > cli.out 2> cli.log &
consumer=$!

# check runs a command, and records its output if it fails.
check() { "$@" > command.out 2>&1 || { echo "$(date +%T) $*"; cat command.out; } >> failures; }
run_commands() {
  local id=0
  until [ -e stop ]; do
    id=$((id + 1))
    check troupe produce cli $id
    check troupe topic list
    check troupe group describe cli
    check troupe cluster moves
    check troupe topic export payments
    # A user reloads a page whose node has stopped in the middle of it.
    check https -f --retry 1 --retry-all-errors -u "admin:$password" $console/console/topics/payments
  done
  echo $id > cli.sent
}
touch failures
run_commands &

# await_progress waits until every client has received further records.
await_progress() {
  local name lines
  for name in "${libraries[@]}" cli; do
    step "waiting for $name"
    lines=$(grep -vc '^acknowledged' "$name.out" || true)
    until [ "$(grep -vc '^acknowledged' "$name.out")" -gt $((lines + 1)) ]; do
      if ! kill -0 $consumer || [ -s failures ]; then cat failures cli.log; exit 1; fi
      sleep 0.5
    done
  done
}
await_progress

for n in 1 2 3; do
  step "killing node $n"
  kill -9 "$(cat "node-$n/pid")"
  await_progress
  start_node $n
  await ': healthy' troupe cluster status
done

step 'renewing the certificates'
serial_of() {
  outside openssl s_client -connect "node-$1.public.example.com:443" < /dev/null 2> /dev/null |
    openssl x509 -noout -serial
}
for n in 1 2 3; do
  troupe tls node $n > ~/output 2>&1
  cp "tls/node-$n".* "node-$n/"
  await "$(openssl x509 -in "tls/node-$n.crt" -noout -serial)" serial_of $n
done
await_progress

for n in 1 2 3; do
  step "restarting node $n"
  troupe cluster can-restart $n --wait > ~/output 2>&1
  stop_node $n
  await_progress
  start_node $n
  await ': healthy' troupe cluster status
done
await_progress

step 'counting the records'
touch stop
# has_all PREFIX NAME prints "complete" if a client's output has a line for each record that was sent.
has_all() { [ -s "$2.sent" ] && ! seq -f "$1%g" "$(cat "$2.sent")" | grep -qvxFf "$2.out" && echo complete; }
for name in "${libraries[@]}"; do
  if grep -E '^acknowledged [0-9-]+ ' "$name.out"; then exit 1; fi
  await complete has_all 'acknowledged ' "$name"
  await complete has_all "$name " "$name"
  step "$name received all $(cat "$name.sent") records and $(grep -c "^$name - " "$name.out") transient errors"
done
await complete has_all '' cli
step "the CLI completed $(cat cli.sent) rounds"
cat failures
[ ! -s failures ]
kill -0 $consumer
