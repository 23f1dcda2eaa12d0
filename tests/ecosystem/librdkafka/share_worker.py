"""The worker of librdkafka. tests/interop/share_groups/workers.ts describes it.

This client cannot renew a lock, so it accepts the value "renew" at once.
"""
import json
import os
import sys
import threading
import time
import traceback

from confluent_kafka import AcknowledgeType, ShareConsumer

WORK_SECONDS = 0.05
should_hold = threading.Event()


def report(event, group, partition, offset, delivery_count=0):
    time_ms = time.time_ns() // 1_000_000
    os.write(1, f"{event} {group} {partition}:{offset} {time_ms} {delivery_count}\n".encode())


def subscribe(group):
    consumer = ShareConsumer({
        **json.loads(sys.argv[1]),
        "group.id": group,
        "share.acknowledgement.mode": group,
        "max.poll.records": 10,
    })
    consumer.subscribe(["jobs"])
    return consumer


def poll(consumer, group):
    records = list(consumer.poll(1))
    for record in records:
        assert record.error() is None, record.error()
        report("delivered", group, record.partition(), record.offset(), record.delivery_count())
    if records and should_hold.is_set():
        for record in records:
            report("held", group, record.partition(), record.offset())
        threading.Event().wait()
    time.sleep(WORK_SECONDS)
    return records


def run_implicit():
    def on_commit(offsets, error):
        if error is not None:
            return
        for partition, committed in offsets.items():
            for offset in committed:
                report("confirmed", "implicit", partition.partition, offset)

    consumer = subscribe("implicit")
    consumer.set_acknowledgement_commit_callback(on_commit)
    while True:
        for record in poll(consumer, "implicit"):
            report("accepted", "implicit", record.partition(), record.offset())


def decide(record):
    value = record.value()
    if value == b"reject":
        return AcknowledgeType.REJECT
    if value == b"release-always" or (value == b"release-once" and record.delivery_count() == 1):
        return AcknowledgeType.RELEASE
    return AcknowledgeType.ACCEPT


def run_explicit():
    consumer = subscribe("explicit")
    while True:
        accepted = []
        for record in poll(consumer, "explicit"):
            decision = decide(record)
            consumer.acknowledge(record, decision)
            if decision == AcknowledgeType.ACCEPT:
                accepted.append((record.partition(), record.offset()))
                report("accepted", "explicit", *accepted[-1])
        committed = {each.partition for each, error in consumer.commit_sync().items() if error is None}
        for partition, offset in accepted:
            if partition in committed:
                report("confirmed", "explicit", partition, offset)


def fail(event):
    traceback.print_exception(event.exc_value)
    os._exit(1)


threading.excepthook = fail
for member in (run_implicit, run_explicit):
    threading.Thread(target=member).start()
for _ in sys.stdin:
    should_hold.set()
os._exit(0)
