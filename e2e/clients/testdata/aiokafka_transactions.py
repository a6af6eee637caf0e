"""Driver for transaction_contract_test.go that uses aiokafka."""

import asyncio
import sys

from aiokafka import AIOKafkaConsumer, AIOKafkaProducer, TopicPartition


async def transact(brokers, topic, group, count):
    producer = AIOKafkaProducer(bootstrap_servers=brokers, transactional_id="by-" + group)
    await producer.start()
    for i in range(int(count)):
        await producer.begin_transaction()
        for partition in range(3):
            await producer.send_and_wait(topic, str(i).encode(), partition=partition)
        await producer.send_offsets_to_transaction({TopicPartition(topic, 0): i + 1}, group)
        if i % 3 == 2:
            await producer.abort_transaction()
        else:
            await producer.commit_transaction()
    await producer.stop()


async def committed(brokers, topic, count):
    consumer = AIOKafkaConsumer(bootstrap_servers=brokers, isolation_level="read_committed", enable_auto_commit=False)
    await consumer.start()
    partitions = [TopicPartition(topic, partition) for partition in range(3)]
    consumer.assign(partitions)
    await consumer.seek_to_beginning(*partitions)
    for _ in range(int(count)):
        r = await asyncio.wait_for(consumer.getone(), 60)
        print(r.value.decode())
    await consumer.stop()


if __name__ == "__main__":
    asyncio.run({"transact": transact, "committed": committed}[sys.argv[1]](*sys.argv[2:]))
