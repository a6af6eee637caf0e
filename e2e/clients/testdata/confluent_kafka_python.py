"""Driver for contract_test.go that uses confluent-kafka-python and its bundled librdkafka."""

import os
import signal
import sys
import threading

from confluent_kafka import Consumer, KafkaException, Producer
from confluent_kafka.admin import AdminClient, NewTopic

stopped = threading.Event()


def config(brokers, **more):
    """Returns the common bootstrap and authentication settings (see login_test.go)."""
    all = {"bootstrap.servers": brokers}
    env = os.environ
    mechanism = env.get("SASL_MECHANISM")
    if mechanism:
        all |= {"security.protocol": "SASL_SSL", "sasl.mechanism": mechanism, "ssl.ca.location": env["SSL_CA"]}
    if mechanism == "OAUTHBEARER":
        all |= {"sasl.oauthbearer.method": "oidc", "sasl.oauthbearer.token.endpoint.url": env["SASL_TOKEN_URL"]}
        all |= {"sasl.oauthbearer.client.id": env["SASL_USER"], "sasl.oauthbearer.client.secret": env["SASL_PASSWORD"]}
    elif mechanism:
        all |= {"sasl.username": env["SASL_USER"], "sasl.password": env["SASL_PASSWORD"]}
    return all | {name.replace("_", "."): value for name, value in more.items()}


def topics(brokers):
    print("\n".join(AdminClient(config(brokers)).list_topics(timeout=30).topics))


def create(brokers, topic):
    admin = AdminClient(config(brokers))
    for done in admin.create_topics([NewTopic(topic, 3, 3)]).values():
        done.result(30)


def produce(brokers, topic, codec):
    failed = []
    producer = Producer(config(brokers, acks="all", enable_idempotence=True, compression_type=codec))
    for line in sys.stdin.buffer:
        key, value = line.rstrip(b"\n").split(b"\t", 1)
        producer.produce(topic, key=key, value=value, on_delivery=lambda err, _: err and failed.append(err))
    left = producer.flush(60)
    if failed or left:
        sys.exit(f"{left} not sent, {len(failed)} failed: {failed[:3]}")


def commit(consumer):
    try:
        consumer.commit(asynchronous=False)
    except KafkaException as e:
        if e.args[0].name() != "_NO_OFFSET":  # no records consumed since the last commit
            raise


def consume(brokers, topic, group):
    signal.signal(signal.SIGTERM, lambda *_: stopped.set())
    protocol = os.environ.get("GROUP_PROTOCOL", "classic")
    consumer = Consumer(config(brokers, group_id=group, auto_offset_reset="earliest", enable_auto_commit=False, group_protocol=protocol))
    consumer.subscribe([topic], on_revoke=lambda c, _: commit(c))
    while not stopped.is_set():
        r = consumer.poll(0.2)
        if r is None:
            continue
        if r.error():
            raise KafkaException(r.error())
        print(r.partition(), r.offset(), (r.key() or b"").decode(), (r.value() or b"").decode(), sep="\t", flush=True)
    commit(consumer)
    consumer.close()


if __name__ == "__main__":
    {"topics": topics, "create": create, "produce": produce, "consume": consume}[sys.argv[1]](*sys.argv[2:])
