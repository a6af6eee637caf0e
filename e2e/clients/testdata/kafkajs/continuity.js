// Runs KafkaJS clients with default settings. continuity_clients_test.go defines the commands and the output.
const readline = require('readline')
const { Kafka } = require('kafkajs')

// KafkaJS logs to the standard output, which is reserved for results.
console.log = console.info = console.error

const kafka = new Kafka({ brokers: process.argv[2].split(',') })
const producers = {}

function report(name, id, error) {
  process.stdout.write(error ? `${name} ${id} ${error}\n` : `${name} ${id}\n`)
}

function openProducer(name, options) {
  const client = kafka.producer(options)
  producers[name] = { client, idle: client.connect().catch((e) => report(name, '-', e)) }
}

// Each send waits for the previous one, as in an application that awaits its sends.
function send(name, topic, partition, id) {
  const producer = producers[name]
  producer.idle = producer.idle
    .then(() => producer.client.send({ topic, messages: [{ partition: Number(partition), value: id }] }))
    .then(() => report(name, id), (e) => report(name, id, e))
}

async function consume(name, topic) {
  const consumer = kafka.consumer({ groupId: name })

  // KafkaJS restarts a consumer after a retriable error, without involving the application.
  consumer.on(consumer.events.CRASH, ({ payload }) => payload.restart || report(name, '-', payload.error))

  await consumer.connect()
  await consumer.subscribe({ topics: [topic] })
  await consumer.run({ eachMessage: async ({ message }) => report(name, message.value) })
}

const commands = {
  producer: (name) => openProducer(name, {}),
  'idempotent-producer': (name) => openProducer(name, { idempotent: true }),
  send,
  consumer: (name, topic) => consume(name, topic).catch((e) => report(name, '-', e)),
}

readline.createInterface({ input: process.stdin })
  .on('line', (line) => {
    const [command, ...args] = line.split(' ')
    commands[command](...args)
  })
  .on('close', () => process.exit(0))
