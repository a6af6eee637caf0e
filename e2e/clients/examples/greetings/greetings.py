# Produces a record and prints the first record in the greetings topic.
# Start a local cluster, copy this file to an empty directory and run:
#
#	python3 -m venv v
#	v/bin/pip install confluent-kafka
#	v/bin/python greetings.py
from confluent_kafka import Consumer, Producer

producer = Producer({"bootstrap.servers": "localhost:9092"})
producer.produce("greetings", "hello from Python")
producer.flush()

consumer = Consumer({"bootstrap.servers": "localhost:9092", "group.id": "python", "auto.offset.reset": "earliest"})
consumer.subscribe(["greetings"])
print(consumer.poll(30).value().decode())
consumer.close()
