"""Starts Troupe with the Testcontainers Kafka module. Requires Docker and an image (docs/guides/installation.md).

    pip install pytest testcontainers confluent-kafka
    pytest
"""

import os

import pytest
from confluent_kafka import Consumer, Producer
from testcontainers.community.kafka import KafkaContainer


@pytest.fixture(scope="session")
def bootstrap_servers():
    with KafkaContainer(os.environ.get("TROUPE_IMAGE", "troupe-kafka:8.0.1.0")).with_kraft() as kafka:
        yield kafka.get_bootstrap_server()


def test_round_trip(bootstrap_servers):
    producer = Producer({"bootstrap.servers": bootstrap_servers})
    producer.produce("greetings", b"hello")
    assert producer.flush(30) == 0

    consumer = Consumer({"bootstrap.servers": bootstrap_servers, "group.id": "test", "auto.offset.reset": "earliest"})
    consumer.subscribe(["greetings"])
    assert consumer.poll(30).value() == b"hello"
    consumer.close()
