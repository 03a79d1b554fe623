"""Writes or reads orders in the topics evolving-avro, evolving-json and evolving-protobuf, until it gets SIGTERM.

Usage: schema_clients.py BOOTSTRAP REGISTRY_URL produce LABEL
       schema_clients.py BOOTSTRAP REGISTRY_URL consume

Both print a line for each record: TOPIC:PARTITION and the value. The producer keeps adding fields to its schemas, whose
names begin with LABEL. The consumer fails at the first record that it cannot decode at once.
"""

import itertools
import json
import signal
import sys
import threading
import time

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaException, Producer, TopicPartition
from confluent_kafka.schema_registry import SchemaRegistryClient
from confluent_kafka.serialization import MessageField, SerializationContext

from schema_formats import ENCODERS, Order, decoder

TOPICS = {f"evolving-{name}": encoder for name, encoder in ENCODERS.items()}
PARTITIONS = 2
RECORDS_PER_SCHEMA = 200
PAUSE_SECONDS = 0.005

stopped = threading.Event()


def produce(bootstrap: str, registry: SchemaRegistryClient, label: str) -> None:
    producer = Producer({"bootstrap.servers": bootstrap, "enable.idempotence": True, "compression.codec": "lz4"})
    for generation in itertools.count(1):
        order_fields = [f"{label}_{index}" for index in range(generation)]
        customer_fields = order_fields[::3]
        encoders = {topic: encoder(registry, order_fields, customer_fields) for topic, encoder in TOPICS.items()}
        for number in range(RECORDS_PER_SCHEMA):
            order: Order = dict.fromkeys(order_fields, str(number))
            order["customer"] = dict.fromkeys(customer_fields, label)
            partition = number % PARTITIONS
            for topic, encode in encoders.items():
                value = encode(order, SerializationContext(topic, MessageField.VALUE))
                producer.produce(topic, value, key=str(number), partition=partition)
                report(topic, partition, order)
            producer.poll(0)
            time.sleep(PAUSE_SECONDS)
            if stopped.is_set():
                producer.flush()
                return


def consume(bootstrap: str, registry: SchemaRegistryClient) -> None:
    consumer = Consumer({"bootstrap.servers": bootstrap, "group.id": "never-joined", "enable.auto.commit": False})
    partitions = itertools.product(TOPICS, range(PARTITIONS))
    consumer.assign([TopicPartition(topic, partition, OFFSET_BEGINNING) for topic, partition in partitions])
    while not stopped.is_set():
        record = consumer.poll(0.1)
        if record is None:
            continue
        if record.error():
            raise KafkaException(record.error())
        decode = decoder(registry, int.from_bytes(record.value()[1:5], "big"))
        order = decode(record.value(), SerializationContext(record.topic(), MessageField.VALUE))
        report(record.topic(), record.partition(), order)
    consumer.close()


def report(topic: str, partition: int, order: Order) -> None:
    print(f"{topic}:{partition}", json.dumps(order, sort_keys=True), flush=True)


def main(bootstrap: str, registry_url: str, command: str, label: str = "") -> None:
    signal.signal(signal.SIGTERM, lambda *_: stopped.set())
    registry = SchemaRegistryClient({"url": registry_url})
    if command == "produce":
        produce(bootstrap, registry, label)
    else:
        consume(bootstrap, registry)


if __name__ == "__main__":
    main(*sys.argv[1:])
