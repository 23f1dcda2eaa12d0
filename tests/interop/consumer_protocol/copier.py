"""The copier of librdkafka. copier.ts describes its input and output."""
import json
import select
import sys

from confluent_kafka import Consumer, KafkaError, KafkaException, Producer, TopicPartition

SETTINGS = json.loads(sys.argv[1])


def report(event):
    def callback(_consumer, partitions):
        for each in partitions:
            print(f"{event} {each.topic}-{each.partition}", flush=True)

    return callback


def subscribe(protocol, membership):
    consumer = Consumer({
        **SETTINGS,
        **({"group.instance.id": "librdkafka"} if membership == "static" else {}),
        "group.id": "copiers",
        "client.id": "librdkafka",
        "group.protocol": protocol,
        "enable.auto.commit": False,
        "auto.offset.reset": "earliest",
    })
    consumer.subscribe(
        ["^in-[0-9]+$"],
        on_assign=report("assigned"),
        on_revoke=report("revoked"),
        on_lost=report("lost"),
    )
    return consumer


def copy_record(consumer, producer):
    # A batch from consume() could span a rebalance.
    record = consumer.poll(0.2)
    if record is None:
        return
    if record.error():
        # An upgrade of the group ends pending joins, which librdkafka reports and repeats.
        if record.error().code() == KafkaError.REBALANCE_IN_PROGRESS:
            return
        raise KafkaException(record.error())
    partition = record.topic(), record.partition()
    producer.begin_transaction()
    try:
        producer.produce("copies", record.value())
        producer.send_offsets_to_transaction(
            [TopicPartition(*partition, record.offset() + 1)],
            consumer.consumer_group_metadata(),
        )
        producer.commit_transaction()
    except KafkaException as error:
        if not error.args[0].txn_requires_abort():
            raise
        producer.abort_transaction()
        consumer.seek(TopicPartition(*partition, record.offset()))


def main():
    producer = Producer({**SETTINGS, "transactional.id": "librdkafka"})
    producer.init_transactions()
    for line in sys.stdin:
        consumer = subscribe(*line.split())
        print("started", flush=True)
        while not select.select([sys.stdin], [], [], 0)[0]:
            copy_record(consumer, producer)
        consumer.close()


main()
