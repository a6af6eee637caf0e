"""Runs COUNT idempotent librdkafka producers. Usage: many_producers.py BROKERS COUNT

Each input line is a command, and is answered with "done":

    send TOPIC N    every producer sends the record "librdkafka-PRODUCER N" to partition 0
    flush           waits for all delivery reports; a failure ends the program
"""
import sys
import time

from confluent_kafka import Producer

config = {"bootstrap.servers": sys.argv[1], "enable.idempotence": True, "log_level": 2}
producers = [Producer(config) for _ in range(int(sys.argv[2]))]
failures = []


def on_delivery(error, message):
    if error:
        failures.append(f"{message.value()}: {error}")


for line in sys.stdin:
    command, *args = line.split()
    if command == "send":
        for i, producer in enumerate(producers):
            producer.produce(args[0], f"librdkafka-{i} {args[1]}", partition=0, on_delivery=on_delivery)
        time.sleep(0.01)  # longer than linger.ms, so that each record is a batch
    else:
        for producer in producers:
            producer.flush()
        if failures:
            sys.exit(f"{len(failures)} records failed, such as {failures[0]}")
    print("done", flush=True)
