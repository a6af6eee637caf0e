"""Driver for transaction_contract_test.go that uses confluent-kafka-python and its bundled librdkafka."""

import sys

from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition


def transact(brokers, topic, group, count):
    consumer = Consumer({"bootstrap.servers": brokers, "group.id": group})
    producer = Producer({"bootstrap.servers": brokers, "transactional.id": "by-" + group})
    producer.init_transactions(60)
    for i in range(int(count)):
        producer.begin_transaction()
        for partition in range(3):
            producer.produce(topic, value=str(i), partition=partition)
        producer.send_offsets_to_transaction([TopicPartition(topic, 0, i + 1)], consumer.consumer_group_metadata(), 60)
        if i % 3 == 2:
            producer.abort_transaction(60)
        else:
            producer.commit_transaction(60)
    consumer.close()


def committed(brokers, topic, count):
    consumer = Consumer({"bootstrap.servers": brokers, "group.id": "nobody", "isolation.level": "read_committed", "enable.auto.commit": False})
    consumer.assign([TopicPartition(topic, partition, 0) for partition in range(3)])
    for _ in range(int(count)):
        r = consumer.poll(60)
        if r is None or r.error():
            raise KafkaException(r and r.error())
        print(r.value().decode())
    consumer.close()


if __name__ == "__main__":
    {"transact": transact, "committed": committed}[sys.argv[1]](*sys.argv[2:])
