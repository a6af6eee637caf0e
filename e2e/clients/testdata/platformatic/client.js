// Driver for contract_test.go that uses @platformatic/kafka.
const fs = require('fs')
const {
  Admin, Producer, Consumer, ProduceAcks, ConfigResourceTypes, MessagesStreamModes, MessagesStreamFallbackModes,
  IncrementalAlterConfigOperationTypes, stringSerializers, stringDeserializers,
} = require('@platformatic/kafka')

async function administer(base, work) {
  const admin = new Admin(base)
  await work(admin)
  await admin.close()
}

const topics = (base) => administer(base, async (admin) => console.log((await admin.listTopics()).join('\n')))

const create = (base, topic) => administer(base, (admin) => admin.createTopics({ topics: [topic], partitions: 3, replicas: 3 }))

// Alters and reads a topic setting, then describes and deletes a group.
const operate = (base, topic, group) => administer(base, async (admin) => {
  const resource = { resourceType: ConfigResourceTypes.TOPIC, resourceName: topic }
  const change = { name: 'retention.ms', value: '7200000', configOperation: IncrementalAlterConfigOperationTypes.SET }
  await admin.incrementalAlterConfigs({ resources: [{ ...resource, configs: [change] }] })
  const [described] = await admin.describeConfigs({ resources: [{ ...resource, configurationKeys: ['retention.ms'] }] })
  const groups = () => admin.listGroups({ types: ['classic', 'consumer'] })
  console.log(described.configs[0].value, (await groups()).get(group).state.toLowerCase())
  await admin.deleteGroups({ groups: [group] })
  console.log('deleted', !(await groups()).has(group))
})

async function produce(base, topic, codec) {
  const lines = fs.readFileSync(0, 'utf8').split('\n').filter((l) => l !== '')
  const messages = lines.map((l) => ({ topic, key: l.slice(0, l.indexOf('\t')), value: l.slice(l.indexOf('\t') + 1) }))
  const producer = new Producer({ ...base, idempotent: true, acks: ProduceAcks.ALL, compression: codec, serializers: stringSerializers })
  for (let i = 0; i < messages.length; i += 50) {
    await producer.send({ messages: messages.slice(i, i + 50) })
  }
  await producer.close()
}

async function consume(base, topic, groupId) {
  const groupProtocol = process.env.GROUP_PROTOCOL || 'classic'
  const consumer = new Consumer({ ...base, groupId, groupProtocol, deserializers: stringDeserializers })
  const stream = await consumer.consume({
    topics: [topic], mode: MessagesStreamModes.COMMITTED, fallbackMode: MessagesStreamFallbackModes.EARLIEST, maxWaitTime: 500,
  })
  stream.on('data', ({ partition, offset, key, value }) => process.stdout.write(`${partition}\t${offset}\t${key}\t${value}\n`))
  // Closing the stream commits the consumed offsets.
  process.on('SIGTERM', () => stream.close().then(() => consumer.close()).then(() => process.exit(0)))
}

const [verb, brokers, ...args] = process.argv.slice(2)
const verbs = { topics, create, operate, produce, consume }
verbs[verb]({ clientId: 'platformatic', bootstrapBrokers: brokers.split(',') }, ...args).catch((e) => {
  console.error(e)
  process.exit(1)
})
