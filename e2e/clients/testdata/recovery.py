"""Runs librdkafka clients with default settings. recovery_clients_test.go defines the arguments and the output."""
import os
import sys
import threading
import time

from confluent_kafka import Consumer, KafkaException, Producer

CONFIG = {"bootstrap.servers": sys.argv[1]}
DEBUG = {"debug": "broker,protocol"} if sys.argv[2] == "true" else {}
INTERVAL = 1


def report(name, result):
    os.write(1, f"{name} {result}\n".encode())


def produce(name, partitions, _):
    producer = Producer({**CONFIG, **DEBUG, "client.id": name})
    while True:
        for p in partitions:
            producer.produce("out", b"x", partition=p, on_delivery=lambda e, m: report(name, e or m.partition()))
        time.sleep(INTERVAL)
        producer.poll(0)


def transact(name, partitions, _):
    while True:
        producer = Producer({**CONFIG, **DEBUG, "client.id": name, "transactional.id": name})
        try:
            producer.init_transactions()
            while True:
                producer.begin_transaction()
                for p in partitions:
                    producer.produce("out", b"x", partition=p)
                producer.commit_transaction()
                for p in partitions:
                    report(name, p)
                time.sleep(INTERVAL)
        except KafkaException as e:
            report(name, e)
            time.sleep(INTERVAL)


def consume(name, _, rack):
    consumer = Consumer({**CONFIG, "group.id": name, "client.rack": rack})
    consumer.subscribe(["in"])
    while True:
        if (m := consumer.poll(1)) is not None:
            report(name, m.error() or m.partition())


for spec in sys.argv[3:]:
    name, action, partitions, rack = spec.split(":")
    run = {"produce": produce, "transact": transact, "consume": consume}[action]
    threading.Thread(target=run, args=(name, [int(p) for p in partitions.split()], rack)).start()
sys.stdin.read()
os._exit(0)
