"""Orders in Avro, Protobuf and JSON Schema, with Confluent's serializers.

The schema of an order references that of a customer. Both have string fields with given names.
Each decoder takes the schemas from the registry, so a wrong id gives an error or another value.
"""

import base64
import json
from collections.abc import Callable
from functools import cache
from typing import Any

from confluent_kafka.schema_registry import Schema, SchemaReference, SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.serialization import SerializationContext
from google.protobuf.descriptor_pb2 import FieldDescriptorProto, FileDescriptorProto
from google.protobuf.descriptor_pool import DescriptorPool
from google.protobuf.json_format import MessageToDict
from google.protobuf.message_factory import GetMessageClass

Order = dict[str, Any]
Encoder = Callable[[Order, SerializationContext], bytes]
Decoder = Callable[[bytes, SerializationContext], Order]


def avro_encoder(registry: SchemaRegistryClient, order_fields: list[str], customer_fields: list[str]) -> Encoder:
    def record(name: str, strings: list[str], others: list[dict[str, str]]) -> str:
        fields = [{"name": field, "type": "string", "default": ""} for field in strings]
        return json.dumps({"type": "record", "name": name, "fields": others + fields})

    customer = register(registry, "shop.Customer", Schema(record("shop.Customer", customer_fields, []), "AVRO"))
    order = record("shop.Order", order_fields, [{"name": "customer", "type": "shop.Customer"}])
    return AvroSerializer(registry, Schema(order, "AVRO", [customer]))


def json_encoder(registry: SchemaRegistryClient, order_fields: list[str], customer_fields: list[str]) -> Encoder:
    def closed_object(title: str, strings: list[str], others: dict[str, Any]) -> str:
        properties = others | {field: {"type": "string"} for field in strings}
        header = {"$schema": "http://json-schema.org/draft-07/schema#", "title": title, "type": "object"}
        rules = {"properties": properties, "required": list(properties), "additionalProperties": False}
        return json.dumps(header | rules)

    customer = register(registry, "customer.json", Schema(closed_object("Customer", customer_fields, {}), "JSON"))
    order = closed_object("Order", order_fields, {"customer": {"$ref": "customer.json"}})
    return JSONSerializer(Schema(order, "JSON", [customer]), registry)


def protobuf_encoder(registry: SchemaRegistryClient, order_fields: list[str], customer_fields: list[str]) -> Encoder:
    def file(name: str, strings: list[str]) -> FileDescriptorProto:
        descriptor = FileDescriptorProto(name=f"shop/{name.lower()}.proto", package="shop", syntax="proto3")
        # The second message of a file has message indexes of more than one byte.
        descriptor.message_type.add(name=f"Unused{name}")
        message = descriptor.message_type.add(name=name)
        for number, field in enumerate(strings, start=2):
            message.field.add(name=field, number=number, type=FieldDescriptorProto.TYPE_STRING)
        return descriptor

    customer = file("Customer", customer_fields)
    order = file("Order", order_fields)
    order.dependency.append(customer.name)
    order.message_type[1].field.add(
        name="customer", number=1, type=FieldDescriptorProto.TYPE_MESSAGE, type_name=".shop.Customer"
    )
    message_class = order_class([customer, order])
    serializer = ProtobufSerializer(message_class, registry)
    return lambda value, context: serializer(message_class(**value), context)


ENCODERS = {"avro": avro_encoder, "json": json_encoder, "protobuf": protobuf_encoder}


@cache
def decoder(registry: SchemaRegistryClient, schema_id: int) -> Decoder:
    """Each id gets its own deserializer, because they cache references by name."""
    schema = registry.get_schema(schema_id)
    if schema.schema_type == "JSON":
        return JSONDeserializer(None, schema_registry_client=registry)
    if schema.schema_type != "PROTOBUF":
        return AvroDeserializer(registry)
    imports = [registry.get_version(reference.subject, reference.version).schema for reference in schema.references]
    files = [FileDescriptorProto.FromString(base64.b64decode(file.schema_str)) for file in [*imports, schema]]
    deserializer = ProtobufDeserializer(order_class(files), schema_registry_client=registry)
    return lambda data, context: MessageToDict(deserializer(data, context), preserving_proto_field_name=True)


def register(registry: SchemaRegistryClient, subject: str, schema: Schema) -> SchemaReference:
    registry.register_schema(subject, schema)
    return SchemaReference(subject, subject, registry.lookup_schema(subject, schema).version)


def order_class(files: list[FileDescriptorProto]) -> type:
    pool = DescriptorPool()
    for file in files:
        pool.Add(file)
    return GetMessageClass(pool.FindMessageTypeByName("shop.Order"))
