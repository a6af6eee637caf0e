"""Starts one Troupe node with Testcontainers. Requires Docker and an image (docs/guides/installation.md).

    pip install pytest testcontainers confluent-kafka
    TROUPE_IMAGE=troupe pytest

This example has not been run, because the project's test machines have no container runtime.
"""

import os
import socket

import pytest
from confluent_kafka import Consumer, Producer
from testcontainers.core.container import DockerContainer
from testcontainers.core.wait_strategies import LogMessageWaitStrategy


@pytest.fixture(scope="session")
def bootstrap_servers():
    # The node advertises the host's port, so select it before the container starts.
    with socket.create_server(("127.0.0.1", 0)) as probe:
        address = probe.getsockname()
    container = (
        DockerContainer(os.environ.get("TROUPE_IMAGE", "troupe"))
        .with_bind_ports(9092, address)
        .with_env("TROUPE_SECURITY_INSECURE", "true")
        .with_env("TROUPE_ADVERTISED_LISTENERS", "PLAINTEXT://%s:%d" % address)
        .waiting_for(LogMessageWaitStrategy("ready for clients"))
    )
    with container:
        yield "%s:%d" % address


def test_round_trip(bootstrap_servers):
    producer = Producer({"bootstrap.servers": bootstrap_servers})
    producer.produce("greetings", b"hello")
    assert producer.flush(30) == 0

    consumer = Consumer({"bootstrap.servers": bootstrap_servers, "group.id": "test", "auto.offset.reset": "earliest"})
    consumer.subscribe(["greetings"])
    assert consumer.poll(30).value() == b"hello"
    consumer.close()
