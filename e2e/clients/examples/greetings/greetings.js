// Produces a record and prints the first record in the greetings topic.
// Start a local cluster, copy this file to an empty directory and run:
//
//	npm install kafkajs
//	node greetings.js
const { Kafka } = require('kafkajs')

async function main() {
  const kafka = new Kafka({ brokers: ['localhost:9092'] })
  const producer = kafka.producer()
  await producer.connect()
  await producer.send({ topic: 'greetings', messages: [{ value: 'hello from Node.js' }] })
  await producer.disconnect()

  const consumer = kafka.consumer({ groupId: 'node' })
  await consumer.connect()
  await consumer.subscribe({ topic: 'greetings', fromBeginning: true })
  await consumer.run({
    eachMessage: async ({ message }) => {
      console.log(message.value.toString())
      process.exit()
    },
  })
}

main()
