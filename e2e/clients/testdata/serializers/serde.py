"""Runs Confluent's serializers. See scriptSerde in serializers_test.go for the protocol."""

import json
import sys
from base64 import b64decode, b64encode

from confluent_kafka.schema_registry import Schema, SchemaRegistryClient, header_schema_id_serializer
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf import descriptor_pb2, json_format, message_factory

HEADER = "__value_schema_id"
client = SchemaRegistryClient({"url": sys.argv[2]})


def order_class(record):
    files = descriptor_pb2.FileDescriptorSet.FromString(b64decode(record["descriptors"]))
    return message_factory.GetMessages(files.file)["shop.Order"]


def serialize(record):
    conf = {"schema.id.serializer": header_schema_id_serializer} if record["useGUID"] else {}
    message = record["message"]
    if record["topic"] == "protobuf":
        order = order_class(record)
        serializer, message = ProtobufSerializer(order, client, conf), json_format.ParseDict(message, order())
    elif record["topic"] == "avro":
        serializer = AvroSerializer(client, Schema.from_dict(record["schema"]), conf=conf)
    else:
        serializer = JSONSerializer(Schema.from_dict(record["schema"]), client, conf=conf)
    context = SerializationContext(record["topic"], MessageField.VALUE, {})
    record["value"] = b64encode(serializer(message, context)).decode()
    record["header"] = b64encode(context.headers.get(HEADER, b"")).decode()


def deserialize(record):
    headers = {HEADER: b64decode(record["header"])} if record["header"] else {}
    args = b64decode(record["value"]), SerializationContext(record["topic"], MessageField.VALUE, headers)
    if record["topic"] == "protobuf":
        record["message"] = json_format.MessageToDict(ProtobufDeserializer(order_class(record), {}, client)(*args))
    elif record["topic"] == "avro":
        record["message"] = AvroDeserializer(client)(*args)
    else:
        record["message"] = JSONDeserializer(None, schema_registry_client=client)(*args)


records = json.load(sys.stdin)
for each in records:
    {"serialize": serialize, "deserialize": deserialize}[sys.argv[1]](each)
json.dump(records, sys.stdout)
