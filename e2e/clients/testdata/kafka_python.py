"""Driver for contract_test.go that uses kafka-python, 2.0.2 and newer."""

import os
import signal
import sys
import threading

if sys.version_info >= (3, 12):
    # These Python versions cannot import the six vendored in 2.0.2, so substitute the real package.
    import six.moves

    sys.modules["kafka.vendor.six.moves"] = six.moves

from kafka import KafkaConsumer, KafkaProducer
from kafka.admin import KafkaAdminClient, NewTopic

stopped = threading.Event()


def login():
    """Returns the authentication settings (see login_test.go)."""
    env = os.environ
    mechanism = env.get("SASL_MECHANISM")
    if not mechanism:
        return {}
    all = {"security_protocol": "SASL_SSL", "sasl_mechanism": mechanism, "ssl_cafile": env["SSL_CA"]}
    if mechanism != "OAUTHBEARER":
        return all | {"sasl_plain_username": env["SASL_USER"], "sasl_plain_password": env["SASL_PASSWORD"]}
    from kafka.net.sasl.oauth import AbstractTokenProvider

    class Provider(AbstractTokenProvider):
        def token(self):
            return env["SASL_TOKEN"]

    return all | {"sasl_oauth_token_provider": Provider()}


def topics(brokers):
    consumer = KafkaConsumer(bootstrap_servers=brokers, **login())
    print("\n".join(consumer.topics()))
    consumer.close()


def create(brokers, topic):
    admin = KafkaAdminClient(bootstrap_servers=brokers, **login())
    admin.create_topics([NewTopic(topic, 3, 3)])
    admin.close()


def produce(brokers, topic, codec):
    producer = KafkaProducer(bootstrap_servers=brokers, **login(), acks="all", linger_ms=5, compression_type=None if codec == "none" else codec)
    sent = []
    for line in sys.stdin.buffer:
        key, value = line.rstrip(b"\n").split(b"\t", 1)
        sent.append(producer.send(topic, key=key, value=value))
    producer.flush()
    for s in sent:
        s.get(timeout=0)
    producer.close()


def consume(brokers, topic, group):
    signal.signal(signal.SIGTERM, lambda *_: stopped.set())
    # Auto-commit is required before a rebalance because newer versions cannot commit in the listener.
    consumer = KafkaConsumer(topic, bootstrap_servers=brokers, **login(), group_id=group, auto_offset_reset="earliest", enable_auto_commit=True)
    while not stopped.is_set():
        for records in consumer.poll(timeout_ms=200).values():
            for r in records:
                print(r.partition, r.offset, r.key.decode(), r.value.decode(), sep="\t", flush=True)
    consumer.commit()
    consumer.close()


if __name__ == "__main__":
    {"topics": topics, "create": create, "produce": produce, "consume": consume}[sys.argv[1]](sys.argv[2].split(","), *sys.argv[3:])
