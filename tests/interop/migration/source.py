"""Fills a Kafka broker with the data that a migration must carry over.

Usage: source.py fill|traffic SETTINGS. SETTINGS is the client's JSON object.

"fill" creates the topics and groups. "traffic" runs producers and a consumer until
stdin is closed. It leaves two transactions open in the topic "held". A line on stdin
commits the first, and it aborts the second after its last write.
"""

import itertools
import json
import queue
import random
import sys
import threading
import time

from clients import Broker, until

CODECS = ["none", "gzip", "snappy", "lz4", "zstd"]
DAY_MS = 86_400_000
NOW_MS = int(time.time() * 1_000)
# The settings with which Kafka compacts a topic at once.
COMPACTED = {"cleanup.policy": "compact", "min.cleanable.dirty.ratio": "0", "segment.ms": "1000"}


def write_numbered(writer, topic, numbers, partition=0, **fields):
    """Writes compressible records in one batch."""
    for number in numbers:
        value = f"{topic} {number} ".ljust(60, ".")
        writer.send(topic, value, partition, key=f"key-{number}", **fields)
    writer.flush()


def fill_codecs(broker):
    """Writes each codec to a partition of its own, and all of them to the last."""
    broker.create("codecs", len(CODECS) + 1)
    broker.create("codecs.by-broker", configs={"compression.type": "zstd"})
    for partition, codec in enumerate(CODECS):
        writer = broker.writer({"compression.type": codec})
        write_numbered(writer, "codecs", range(300), partition, headers=[("codec", codec)])
        write_numbered(writer, "codecs", range(50), len(CODECS))
        write_numbered(writer, "codecs.by-broker", range(50))


def fill_fields(broker):
    """Writes every combination of null, empty and binary fields."""
    broker.create("_Fields")
    data = [None, b"", b"\x00\xff\n"]
    headers = [None, [("a", None)], [("a", b""), ("", b"\xff"), ("a", b"2"), ("é", b"3")]]
    for codec in ["none", "lz4"]:
        writer = broker.writer({"compression.type": codec})
        for key, value, header in itertools.product(data, data, headers):
            writer.send("_Fields", value, key=key, headers=header)
        writer.flush()


def fill_times(broker):
    broker.create("old", configs={"retention.ms": "-1"})
    broker.create("aging")
    broker.create("append-time", 2, {"message.timestamp.type": "LogAppendTime"})
    writer = broker.writer()
    for timestamps in [[1], [10**12, 10**12 - DAY_MS], [NOW_MS + 600_000], [15 * 10**11]]:
        for timestamp in timestamps:
            writer.send("old", f"at {timestamp}", timestamp=timestamp)
        writer.flush()
    write_numbered(writer, "aging", range(10), timestamp=NOW_MS - 3 * DAY_MS)
    write_numbered(writer, "aging", range(10, 20))
    for partition, codec in enumerate(["none", "gzip"]):
        writer = broker.writer({"compression.type": codec})
        for first in [0, 10]:
            write_numbered(writer, "append-time", range(first, first + 10), partition, timestamp=5)


def fill_large(broker):
    """Writes records above the default limits of both brokers, and a backlog."""
    generator = random.Random(1)
    broker.create("large", 2, {"max.message.bytes": "8000000"})
    writer = broker.writer()
    for size in [2_000_000, 10, 7_000_000]:
        writer.send("large", generator.randbytes(size))
        writer.flush()
    writer = broker.writer({"compression.type": "zstd"})
    writer.send("large", b"x" * 6_000_000, 1)
    writer.flush()
    broker.create("backlog", 4, {"retention.bytes": "1000000000"})
    writer = broker.writer({"batch.size": 100_000})
    for number in range(4_000):
        writer.send("backlog", generator.randbytes(4_000), number % 4)
    writer.flush()


def fill_trimmed(broker):
    """Trims within a batch, at the end of a batch, and to empty. Partition 3 is whole."""
    broker.create("empty", 2)
    broker.create("trimmed", 4)
    writer = broker.writer({"compression.type": "snappy"})
    for partition in range(4):
        for first in [0, 100]:
            write_numbered(writer, "trimmed", range(first, first + 100), partition)
    for partition, offset in enumerate([42, 100, 200]):
        broker.trim("trimmed", partition, offset)


def fill_transactions(broker):
    """Interleaves transactions. Each partition ends with a marker; 2 has only aborts."""
    broker.create("transactions", 3)
    first = broker.writer({"transactional.id": "first", "compression.type": "lz4"})
    second = broker.writer({"transactional.id": "second"})
    plain = broker.writer()
    for outcomes in itertools.product(["commit", "abort"], repeat=2):
        first.begin()
        second.begin()
        for partition in [0, 1, 0]:
            for writer, outcome in zip([first, plain, second], [outcomes[0], "plain", outcomes[1]]):
                writer.send("transactions", outcome, partition)
                writer.flush()
        first.end(outcomes[0])
        second.end(outcomes[1])
    for partition, outcome in [(1, "commit"), (2, "abort")]:
        first.begin()
        first.send("transactions", outcome, partition)
        first.end(outcome)
    broker.settle(["transactions"])


def fill_compacted(broker):
    """Writes a topic with tombstones and transactions, and waits until Kafka compacts it."""
    broker.create("compacted", configs={**COMPACTED, "delete.retention.ms": str(2 * DAY_MS)})
    past = {"timestamp": NOW_MS - 60_000}
    # Kafka keeps this producer's last batch, without records.
    write_numbered(broker.writer(), "compacted", range(20), **past)
    writer = broker.writer({"compression.type": "gzip"})
    write_numbered(writer, "compacted", range(100), **past)
    write_numbered(writer, "compacted", range(0, 100, 3), **past)
    for number in range(0, 100, 10):
        writer.send("compacted", None, key=f"key-{number}", **past)
    writer.flush()
    writer = broker.writer({"transactional.id": "compacted"})
    for numbers, outcome in [(range(40, 45), "commit"), (range(50, 55), "abort")]:
        writer.begin()
        write_numbered(writer, "compacted", numbers, **past)
        writer.end(outcome)
    broker.settle(["compacted"])
    # A later timestamp starts a new segment, so that Kafka can compact all others.
    write_numbered(broker.writer(), "compacted", [100], timestamp=NOW_MS + 600_000)
    until(
        "Kafka has compacted the topic",
        lambda: len(broker.read(["compacted"], "read_uncommitted")["compacted/0"]) == 101,
    )


def fill_groups(broker):
    broker.commit("lagging", "codecs", 123, 1, metadata="a note, née here")
    broker.commit("lagging", "compacted", 3)
    broker.commit("before the start", "trimmed", 7)
    broker.commit("at-the-end", "transactions", broker.offsets(["transactions"])["transactions/0"])
    broker.commit("at-the-end", "trimmed", 200, 2)
    broker.commit("at-the-end", "empty", 0)
    broker.consume("new-protocol", "codecs.by-broker", 30, "earliest", "consumer")
    broker.consume("early", "codecs.by-broker", 10, "earliest")


def fill(broker):
    fill_codecs(broker)
    fill_fields(broker)
    fill_times(broker)
    fill_large(broker)
    fill_trimmed(broker)
    fill_transactions(broker)
    fill_compacted(broker)
    broker.create("live", 3)
    broker.create("live-state", configs=COMPACTED)
    broker.create("held", 2)
    fill_groups(broker)


def traffic(broker):
    """Opens the held transactions, and then prints a line for each round of writes."""
    held = {}
    plain = broker.writer({"compression.type": "zstd"})
    for partition, outcome in enumerate(["commit", "abort"]):
        write_numbered(plain, "held", [0], partition)
        settings = {"transactional.id": f"held-{outcome}", "transaction.timeout.ms": 900_000}
        held[outcome] = broker.writer(settings)
        held[outcome].begin()
        held[outcome].send("held", outcome, partition)
        held[outcome].flush()
        write_numbered(plain, "held", [1], partition)

    lines = queue.SimpleQueue()
    threading.Thread(target=forward_stdin, args=[lines], daemon=True).start()
    writer = broker.writer({"transactional.id": "live", "transaction.timeout.ms": 900_000})
    consumer = broker.consumer("live", {"auto.offset.reset": "earliest"})
    consumer.subscribe(["live"])
    for number in itertools.count():
        for outcome in ["abort", "commit"]:
            writer.begin()
            writer.send("live", f"{outcome} {number}", number % 2)
            writer.end(outcome)
        plain.send("live", f"plain {number}", 2)
        plain.send("live-state", f"{number}", key=f"key-{number % 5}")
        plain.flush()
        if consumer.consume(1, 0):
            consumer.commit(asynchronous=False)
        print("written", number, flush=True)
        try:
            line = lines.get(timeout=0.3)
        except queue.Empty:
            continue
        if line is None:
            break
        held["commit"].end("commit")
    held["abort"].end("abort")
    consumer.close()
    broker.settle(["live", "held"])


def forward_stdin(lines):
    """Puts each line of stdin into a queue, and then None."""
    for line in sys.stdin:
        lines.put(line.strip())
    lines.put(None)


if __name__ == "__main__":
    {"fill": fill, "traffic": traffic}[sys.argv[1]](Broker(json.loads(sys.argv[2])))
