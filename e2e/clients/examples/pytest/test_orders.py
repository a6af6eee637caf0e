from confluent_kafka import Consumer, Producer


def test_orders_survive_broker_crash(troupe):
    rejected = []
    producer = Producer({"bootstrap.servers": troupe.bootstrap_servers})
    for n in range(10):
        producer.produce("orders", key=str(n), value=f"order {n}",
                         on_delivery=lambda error, _: error and rejected.append(error))
    assert producer.flush(30) == 0 and not rejected

    troupe.kill(troupe.leader_of("orders", 0))

    consumer = Consumer({"bootstrap.servers": troupe.bootstrap_servers, "group.id": "billing",
                         "auto.offset.reset": "earliest"})
    consumer.subscribe(["orders"])
    orders = set()
    while len(orders) < 10:
        record = consumer.poll(30)
        assert record is not None, f"received only {orders}"
        assert record.error() is None, record.error()
        orders.add(record.value().decode())
    consumer.close()
    assert orders == {f"order {n}" for n in range(10)}
