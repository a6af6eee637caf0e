// Runs Confluent's serializers. See roundTripRecord in roundtrip_test.go for the protocol.
const fs = require('node:fs')
const pb = require('@bufbuild/protobuf')
const { FileDescriptorProtoSchema } = require('@bufbuild/protobuf/wkt')
const sr = require('@confluentinc/schemaregistry')

const client = new sr.SchemaRegistryClient({ baseURLs: [process.argv[3]] })
const { VALUE } = sr.SerdeType

function link (descriptors) {
  const [common, main] = descriptors.map(d => pb.fromBinary(FileDescriptorProtoSchema, Buffer.from(d, 'base64')))
  common.name = 'common.proto'
  return pb.createFileRegistry(main, name => name === common.name ? common : FileDescriptorProtoSchema.file)
}

async function write (record) {
  let serializer
  let message = record.message
  if (record.avro) { // Automatic registration would infer a schema from the message.
    const useSchemaId = await client.register(`${record.topic}-value`, record.schema, record.normalize)
    serializer = new sr.AvroSerializer(client, VALUE, { useSchemaId })
  } else {
    const type = link(record.descriptors).getMessage(record.type)
    serializer = new sr.ProtobufSerializer(client, VALUE, {
      autoRegisterSchemas: true, normalizeSchemas: record.normalize, registry: pb.createMutableRegistry(type)
    })
    message = pb.fromJson(type, message)
  }
  record.value = (await serializer.serialize(record.topic, message)).toString('base64')
}

const avro = new sr.AvroDeserializer(client, VALUE, {})
const protobuf = new sr.ProtobufDeserializer(client, VALUE, {})

async function read (record) {
  const subject = `${record.topic}-value`
  const value = Buffer.from(record.value, 'base64')
  const { schema, schemaType, references } = await client.getBySubjectAndId(subject, value.readInt32BE(1), 'serialized')
  let printed
  if (record.avro) {
    record.message = await avro.deserialize(record.topic, value)
    record.type = record.message.constructor.type.name
    printed = JSON.stringify(JSON.parse(schema))
  } else {
    const message = await protobuf.deserialize(record.topic, value)
    const common = await client.getSchemaMetadata('common.proto', 1, true, 'serialized')
    const type = link([common.schema, schema]).getMessage(message.$typeName)
    record.type = message.$typeName
    record.message = pb.toJson(type, message)
    printed = Buffer.from(pb.toBinary(FileDescriptorProtoSchema, type.file.proto)).toString('base64')
  }
  record.ids = [await client.getId(subject, { schema: printed, schemaType, references }, false)]
}

async function main () {
  const records = JSON.parse(fs.readFileSync(0, 'utf8'))
  for (const record of records) {
    await { write, read }[process.argv[2]](record)
  }
  console.log(JSON.stringify(records))
}

main()
