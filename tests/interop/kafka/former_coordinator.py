"""Assigns a partition to a consumer whose coordinator has just lost its leadership.

Prints the value of the first record that the consumer reads, or "nothing".
"""

import json
import os
import subprocess
import sys
import time

from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic

args = json.loads(sys.argv[1])
settings = args["root"]

admin = AdminClient(settings)
admin.create_topics([NewTopic("orders", 1)])["orders"].result()
producer = Producer(settings)
for value in ("committed", "unread"):
    producer.produce("orders", value)
assert producer.flush(30) == 0

# The commit makes the consumer find its coordinator. It sends no heartbeats.
consumer = Consumer({**settings, "group.id": "billing"})
consumer.commit(offsets=[TopicPartition("orders", 0, 1)], asynchronous=False)
subprocess.run(
    [*args["program"], "cluster", "transfer-leader", *args["flags"]],
    env={**os.environ, **args["env"]},
    stdout=subprocess.DEVNULL,
    check=True,
)

consumer.assign([TopicPartition("orders", 0)])
deadline = time.monotonic() + 20
value = "nothing"
while value == "nothing" and time.monotonic() < deadline:
    message = consumer.poll(0.2)
    if message is not None and not message.error():
        value = message.value().decode()
consumer.close()
print(value)
