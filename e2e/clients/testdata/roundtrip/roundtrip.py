"""Runs Confluent's serializers. See roundTripRecord in roundtrip_test.go for the protocol."""

import io
import json
import sys
from base64 import b64decode, b64encode

from confluent_kafka.schema_registry import Schema, SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.schema_registry.serde import SchemaId
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf import descriptor_pb2, descriptor_pool, json_format, message_factory

client = SchemaRegistryClient({"url": sys.argv[2]})
lookups = SchemaRegistryClient({"url": sys.argv[2]})  # does not share the cache of fetched schemas


def link(descriptors):
    pool = descriptor_pool.DescriptorPool()
    pool.AddSerializedFile(descriptor_pb2.DESCRIPTOR.serialized_pb)
    for name, encoded in zip(("common.proto", "main.proto"), descriptors):
        file = descriptor_pb2.FileDescriptorProto.FromString(b64decode(encoded))
        file.name = name
        pool.Add(file)
    return pool.FindFileByName("main.proto")


def write(record, context):
    conf, message = {"normalize.schemas": record["normalize"]}, record["message"]
    if record["avro"]:
        serializer = AvroSerializer(client, Schema.from_dict(record["schema"]), conf=conf)
    else:
        cls = message_factory.GetMessageClass(link(record["descriptors"]).pool.FindMessageTypeByName(record["type"]))
        serializer, message = ProtobufSerializer(cls, client, conf), json_format.ParseDict(message, cls())
    record["value"] = b64encode(serializer(message, context)).decode()


def read(record, context):
    value = b64decode(record["value"])
    header = SchemaId("AVRO" if record["avro"] else "PROTOBUF")
    header.from_bytes(io.BytesIO(value))
    fetched = client.get_schema(header.id, fmt="serialized")
    if record["avro"]:
        parsed = json.loads(fetched.schema_str)
        record["type"] = parsed["namespace"] + "." + parsed["name"]
        record["message"] = AvroDeserializer(client)(value, context)
        printed = json.dumps(parsed)
    else:
        file = link([client.get_version("common.proto", 1, fmt="serialized").schema.schema_str, fetched.schema_str])
        messages = list(file.message_types_by_name.values())
        for index in header.message_indexes:
            selected = messages[index]
            messages = selected.nested_types
        deserializer = ProtobufDeserializer(message_factory.GetMessageClass(selected), {}, client)
        record["type"] = selected.full_name
        record["message"] = json_format.MessageToDict(deserializer(value, context))
        printed = b64encode(file.serialized_pb).decode()
    schema = Schema(printed, fetched.schema_type, fetched.references)
    record["ids"] = [lookups.lookup_schema(record["topic"] + "-value", schema).schema_id]


records = json.load(sys.stdin)
for each in records:
    {"write": write, "read": read}[sys.argv[1]](each, SerializationContext(each["topic"], MessageField.VALUE))
json.dump(records, sys.stdout)
