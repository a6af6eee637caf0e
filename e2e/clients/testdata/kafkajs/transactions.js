// Driver for transaction_contract_test.go that uses KafkaJS.
const { Kafka, logLevel } = require('kafkajs')

async function transact(kafka, topic, consumerGroupId, count) {
  const producer = kafka.producer({ transactionalId: 'by-' + consumerGroupId, idempotent: true, maxInFlightRequests: 1 })
  await producer.connect()
  for (let i = 0; i < count; i++) {
    const transaction = await producer.transaction()
    await transaction.send({ topic, messages: [0, 1, 2].map((partition) => ({ partition, value: `${i}` })) })
    const partitions = [{ partition: 0, offset: `${i + 1}` }]
    await transaction.sendOffsets({ consumerGroupId, topics: [{ topic, partitions }] })
    await (i % 3 === 2 ? transaction.abort() : transaction.commit())
  }
  await producer.disconnect()
}

async function committed(kafka, topic, count) {
  const consumer = kafka.consumer({ groupId: 'reads-' + topic, readUncommitted: false })
  await consumer.connect()
  await consumer.subscribe({ topics: [topic], fromBeginning: true })
  await new Promise((done) => {
    let left = count
    consumer.run({
      eachMessage: async ({ message }) => {
        console.log(`${message.value}`)
        if (--left === 0) done()
      },
    })
  })
  await consumer.disconnect()
}

const [verb, brokers, ...args] = process.argv.slice(2)
const kafka = new Kafka({ brokers: brokers.split(','), logLevel: logLevel.WARN })
const verbs = { transact, committed }
verbs[verb](kafka, ...args).catch((e) => {
  console.error(e)
  process.exit(1)
})
