"""The librdkafka client of the restart scenario. client_driver.ts describes its protocol."""
import itertools
import json
import os
import sys
import threading
import time

from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition

TOPIC, SETTINGS = sys.argv[1], json.loads(sys.argv[2])


def report(line):
    os.write(1, f"{line}\n".encode())


def consume():
    consumer = Consumer({**SETTINGS, "group.id": TOPIC, "auto.offset.reset": "earliest"})
    consumer.subscribe([TOPIC])
    while True:
        messages = consumer.consume(100, 0.05)
        try:
            for message in messages:
                if message.error():
                    raise KafkaException(message.error())
                report(f"read {message.value().decode()}")
            if messages:
                consumer.commit(messages[-1], asynchronous=False)
        except KafkaException as error:
            report(f"error {error}")


def stream(mode, interval_ms):
    producer = Producer({**SETTINGS, "enable.idempotence": mode == "idempotent"})

    def report_delivery(error, message):
        report(f"{mode} {message.value().decode()} {error or ''}".strip())

    for number in itertools.count():
        producer.produce(f"{TOPIC}-{mode}", str(number), on_delivery=report_delivery)
        producer.poll(0)
        time.sleep(interval_ms / 1000)


def start_producer(name):
    """Returns a transactional producer, and the metadata of its consumer group."""
    producer = Producer({**SETTINGS, "transactional.id": name})
    producer.init_transactions()
    consumer = Consumer({"group.id": name, "log_level": 0})
    group = consumer.consumer_group_metadata()
    consumer.close()
    return producer, group


threading.Thread(target=consume, daemon=True).start()
producers = {}
for line in sys.stdin:
    name, number = line.split()
    if name in ("plain", "idempotent"):
        threading.Thread(target=stream, args=(name, int(number)), daemon=True).start()
        continue
    if name not in producers:
        producers[name] = start_producer(name)
    producer, group = producers[name]
    producer.begin_transaction()
    producer.produce(TOPIC, number)
    # The connections settle first, so that none of them ends a stall by chance.
    producer.flush()
    producer.send_offsets_to_transaction([TopicPartition(TOPIC, 0, 0)], group)
    producer.commit_transaction()
    report("committed")
os._exit(0)
