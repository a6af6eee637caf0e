'use strict'
const assert = require('node:assert')
const { after, before, test } = require('node:test')
const { Kafka, logLevel } = require('kafkajs')
const cluster = require('./cluster')

let kafka
before(async () => { kafka = await cluster.start() })
after(() => kafka.stop())

test('orders survive a broker crash', async () => {
  const client = new Kafka({ brokers: kafka.brokers, logLevel: logLevel.NOTHING })
  const orders = Array.from({ length: 10 }, (_, n) => `order ${n}`)
  const producer = client.producer()
  await producer.connect()
  await producer.send({ topic: 'orders', messages: orders.map((value) => ({ key: value, value })) })
  await producer.disconnect()

  await kafka.injectFault('kill?node=2')

  const consumer = client.consumer({ groupId: 'billing' })
  await consumer.connect()
  await consumer.subscribe({ topic: 'orders', fromBeginning: true })
  const came = new Set()
  await new Promise((resolve) => consumer.run({
    eachMessage: async ({ message }) => {
      if (came.add(message.value.toString()).size === orders.length) resolve()
    },
  }))
  await consumer.disconnect()
  assert.deepStrictEqual([...came].sort(), orders)
})
