// Runs Confluent's serializers. See scriptSerde in serializers_test.go for the protocol.
const fs = require('node:fs')
const pb = require('@bufbuild/protobuf')
const { FileDescriptorSetSchema } = require('@bufbuild/protobuf/wkt')
const sr = require('@confluentinc/schemaregistry')

const HEADER = '__value_schema_id'
const client = new sr.SchemaRegistryClient({ baseURLs: [process.argv[3]] })
const serializers = { avro: sr.AvroSerializer, json: sr.JsonSerializer, protobuf: sr.ProtobufSerializer }
const deserializers = { avro: sr.AvroDeserializer, json: sr.JsonDeserializer, protobuf: sr.ProtobufDeserializer }

function orderType (record) {
  const files = pb.fromBinary(FileDescriptorSetSchema, Buffer.from(record.descriptors, 'base64'))
  return pb.createFileRegistry(files).getMessage('shop.Order')
}

async function serialize (record) {
  const conf = { validate: true, schemaIdSerializer: record.useGUID ? sr.HeaderSchemaIdSerializer : undefined }
  let message = record.message
  if (record.topic === 'protobuf') {
    const order = orderType(record)
    Object.assign(conf, { autoRegisterSchemas: true, registry: pb.createMutableRegistry(order) })
    message = pb.fromJson(order, message)
  } else { // Automatic registration would infer a schema from the message.
    conf.useSchemaId = await client.register(`${record.topic}-value`, record.schema)
  }
  const headers = {}
  const serializer = new serializers[record.topic](client, sr.SerdeType.VALUE, conf)
  record.value = (await serializer.serialize(record.topic, message, headers)).toString('base64')
  record.header = headers[HEADER]?.toString('base64')
}

async function deserialize (record) {
  const headers = record.header ? { [HEADER]: Buffer.from(record.header, 'base64') } : {}
  const deserializer = new deserializers[record.topic](client, sr.SerdeType.VALUE, { validate: true })
  const message = await deserializer.deserialize(record.topic, Buffer.from(record.value, 'base64'), headers)
  record.message = record.topic === 'protobuf' ? pb.toJson(orderType(record), message) : message
}

async function main () {
  const records = JSON.parse(fs.readFileSync(0, 'utf8'))
  for (const record of records) {
    await { serialize, deserialize }[process.argv[2]](record)
  }
  console.log(JSON.stringify(records))
}

main()
