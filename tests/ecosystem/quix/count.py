"""Counts the records of the topic "in" exactly once, and writes each count to "out".

Usage: count.py SETTINGS STATE_DIRECTORY. Each line of the standard input becomes an
input record, and each committed output record is printed.
"""
import json
import sys
import threading

from confluent_kafka import Consumer, Producer, TopicPartition
from quixstreams import Application
from quixstreams.kafka.configuration import ConnectionConfig

settings = json.loads(sys.argv[1])


def feed():
    producer = Producer({**settings, "enable.idempotence": True})
    for line in sys.stdin:
        producer.produce("in", line.strip(), "key")
        producer.poll(0)


def watch():
    consumer = Consumer({**settings, "group.id": "watch"})
    consumer.assign([TopicPartition("out", 0, 0)])
    while True:
        message = consumer.poll(1)
        if message is not None and not message.error():
            print(*json.loads(message.value()), flush=True)


def count(value, state):
    seen = state.get("seen", 0)
    state.set("seen", seen + 1)
    return [value, seen]


app = Application(
    broker_address=ConnectionConfig.from_librdkafka_dict(settings),
    consumer_group="count",
    auto_offset_reset="earliest",
    processing_guarantee="exactly-once",
    state_dir=sys.argv[2],
    loglevel=None,
)
app.dataframe(app.topic("in")).apply(count, stateful=True).to_topic(app.topic("out"))
for task in feed, watch:
    threading.Thread(target=task, daemon=True).start()
app.run()
