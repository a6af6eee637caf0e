racks=(- eu-1 eu-2 us-1)
for n in 1 2 3; do
  troupe server --node.id=$n --broker.rack=${racks[n]} --data.dir=node-$n \
    --listeners=PLAINTEXT://127.0.0.1:9$((n - 1))92 --peers=1@127.0.0.1:9093,2@127.0.0.1:9193,3@127.0.0.1:9293 \
    --disk.free.min.bytes=0 --disk.free.min.percent=0 --disk.ballast.bytes=0 > node-$n.log 2>&1 &
done
await ': healthy' troupe cluster status

@run zones topic create orders
@run zones preferred.leader.racks=eu-1,eu-2
@run zones topic create us-orders

# The columns are LEADERS, PREFERRED and REPLICAS.
await 'eu-1 .* 3 +3 +8 ' troupe cluster status
await 'eu-2 .* 3 +3 +8 ' troupe cluster status
@run zones troupe cluster status
expect 'us-1 .* 2 +2 +8 '

@run zones topic elect orders
expect 'already preferred'
