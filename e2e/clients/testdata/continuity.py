"""Runs librdkafka or kafka-python clients with default settings.

continuity_clients_test.go defines the commands and the output. CLIENT_PROPERTIES can name a file with librdkafka's
connection settings.
"""
import logging
import os
import sys
import threading
from concurrent.futures import ThreadPoolExecutor

LIBRARY, SERVERS = sys.argv[1:]

with open(os.environ.get("CLIENT_PROPERTIES", os.devnull)) as properties:
    CONNECTION = {"bootstrap.servers": SERVERS, **dict(line.strip().split("=", 1) for line in properties)}


def report(name, record_id, error=None):
    suffix = "" if error is None else f" {error!r}"
    os.write(1, f"{name} {record_id}{suffix}\n".encode())


def run_forever(name, step):
    """Repeats step in a new thread, and reports its exceptions."""

    def loop():
        while True:
            try:
                step()
            except Exception as e:
                report(name, "-", e)

    threading.Thread(target=loop).start()


def librdkafka_producer(name, idempotent):
    from confluent_kafka import Producer

    producer = Producer({**CONNECTION, **({"enable.idempotence": True} if idempotent else {})})
    run_forever(name, lambda: producer.poll(1))

    def send(topic, partition, record_id):
        producer.produce(topic, record_id, partition=partition, on_delivery=lambda e, _: report(name, record_id, e))

    return send


def librdkafka_consumer(name, topic):
    from confluent_kafka import Consumer

    consumer = Consumer({**CONNECTION, "group.id": name})
    consumer.subscribe([topic])

    def poll():
        message = consumer.poll(1)
        if message is None:
            return
        if message.error():
            report(name, "-", message.error())
        else:
            report(name, message.value().decode())

    run_forever(name, poll)


def kafka_python_producer(name, _):
    from kafka import KafkaProducer

    producer = KafkaProducer(bootstrap_servers=SERVERS.split(","))

    def send(topic, partition, record_id):
        future = producer.send(topic, record_id.encode(), partition=partition)
        future.add_callback(lambda _: report(name, record_id))
        future.add_errback(lambda e: report(name, record_id, e))

    return send


def kafka_python_consumer(name, topic):
    from kafka import KafkaConsumer

    consumer = KafkaConsumer(topic, bootstrap_servers=SERVERS.split(","), group_id=name)
    run_forever(name, lambda: report(name, next(consumer).value.decode()))


class QueuedProducer:
    """Runs a producer in its own thread, because connecting and sending can block."""

    def __init__(self, name, idempotent):
        self.name = name
        self.thread = ThreadPoolExecutor(1)
        self.opened = self.thread.submit(open_producer, name, idempotent)

    def send(self, topic, partition, record_id):
        def attempt():
            try:
                self.opened.result()(topic, int(partition), record_id)
            except Exception as e:
                report(self.name, record_id, e)

        self.thread.submit(attempt)


open_producer, start_consumer = {
    "librdkafka": (librdkafka_producer, librdkafka_consumer),
    "kafka-python": (kafka_python_producer, kafka_python_consumer),
}[LIBRARY]
logging.basicConfig(format="%(asctime)s %(name)s %(message)s")

producers = {}
for line in sys.stdin:
    command, client, *args = line.split()
    if command == "send":
        producers[client].send(*args)
    elif command == "consumer":
        threading.Thread(target=start_consumer, args=(client, *args)).start()
    else:
        producers[client] = QueuedProducer(client, idempotent=command == "idempotent-producer")
os._exit(0)
