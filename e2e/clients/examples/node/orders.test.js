'use strict'
const assert = require('node:assert')
const { after, before, test } = require('node:test')
const { Kafka, logLevel } = require('kafkajs')
const troupe = require('troupe-mq') // To install it, see docs/guides/testing.md.

let cluster
before(async () => { cluster = await troupe.start({ topics: { orders: 6 } }) })
after(() => cluster.stop())

test('orders survive a broker crash', () => cluster.run(async () => {
  const client = new Kafka({ brokers: cluster.brokers, logLevel: logLevel.NOTHING })
  const orders = Array.from({ length: 10 }, (_, n) => `order ${n}`)
  const producer = client.producer()
  await producer.connect()
  await producer.send({ topic: 'orders', messages: orders.map((value) => ({ key: value, value })) })
  await producer.disconnect()

  await cluster.kill(await cluster.leaderOf('orders', 0))

  const consumer = client.consumer({ groupId: 'billing' })
  await consumer.connect()
  await consumer.subscribe({ topic: 'orders', fromBeginning: true })
  const received = new Set()
  await new Promise((resolve) => consumer.run({
    eachMessage: async ({ message }) => {
      if (received.add(message.value.toString()).size === orders.length) resolve()
    },
  }))
  await consumer.disconnect()
  assert.deepStrictEqual([...received].sort(), orders)
}))
