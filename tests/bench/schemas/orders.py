"""Writes or reads Avro orders with Confluent's client, in partition 0 of a topic.

    orders.py write|read BROKER REGISTRY TOPIC COUNT

The reader only deserializes and checks each order. It prints nothing and joins no group.
"""

import sys
from typing import Any

from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.schema_registry import SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.serialization import MessageField, SerializationContext

TIMEOUT_SECONDS = 60
BATCH_SIZE = 1_000


def create_order(number: int) -> dict[str, Any]:
    return {
        "id": number,
        "customer": f"customer-{number % 5_000}",
        "state": "PAID" if number % 2 else "NEW",
        "placed": 1_800_000_000_000 + number,
        "coupon": None if number % 4 else "SPRING",
        "items": [
            {"sku": f"sku-{(number + n) % 1_000}", "count": n + 1, "price": number % 10_000 / 100}
            for n in range(number % 3 + 1)
        ],
    }


def write() -> None:
    config = {"auto.register.schemas": False, "use.latest.version": True}
    serialize = AvroSerializer(registry, conf=config)
    producer = Producer({"bootstrap.servers": broker, "enable.idempotence": True})
    for number in range(count):
        producer.produce(topic, serialize(create_order(number), context), partition=0)
        if number % (10 * BATCH_SIZE) == 0 or number == count - 1:
            assert producer.flush(TIMEOUT_SECONDS) == 0


def read() -> None:
    deserialize = AvroDeserializer(registry)
    # By default, the client stops fetching for a second whenever its queue is full.
    config = {"bootstrap.servers": broker, "group.id": topic, "fetch.queue.backoff.ms": 10}
    consumer = Consumer(config | {"enable.auto.commit": False})
    consumer.assign([TopicPartition(topic, 0, 0)])
    number = 0
    while number < count:
        records = consumer.consume(min(BATCH_SIZE, count - number), TIMEOUT_SECONDS)
        assert records, f"order {number} is missing"
        for record in records:
            assert deserialize(record.value(), context)["id"] == number
            number += 1
    consumer.close()


action, broker, url, topic = sys.argv[1:5]
count = int(sys.argv[5])
registry = SchemaRegistryClient({"url": url})
context = SerializationContext(topic, MessageField.VALUE)
{"write": write, "read": read}[action]()
