"""Reads and writes any Kafka broker with librdkafka, for the migration tests.

Usage: clients.py COMMAND ARGUMENTS. ARGUMENTS is a JSON object with the client's
"settings" and the command's parameters. The result is printed as JSON.
"""

import hashlib
import json
import sys
import time

from confluent_kafka import (
    OFFSET_BEGINNING,
    Consumer,
    IsolationLevel,
    KafkaError,
    KafkaException,
    Producer,
    TopicPartition,
)
from confluent_kafka.admin import (
    AdminClient,
    AlterConfigOpType,
    ConfigEntry,
    ConfigResource,
    NewPartitions,
    NewTopic,
    OffsetSpec,
)

# The deadline of every call, which only detects a hang.
TIMEOUT_SECONDS = 180
MESSAGE_BYTES_MAX = 10_000_000
INTERNAL_TOPICS = {"__consumer_offsets", "__transaction_state"}
# The errors of a partition or group that has no leader yet. Kafka starts to lead a new
# partition only after it has responded to its creation.
NO_LEADER = {
    KafkaError.COORDINATOR_LOAD_IN_PROGRESS,
    KafkaError.COORDINATOR_NOT_AVAILABLE,
    KafkaError.FENCED_LEADER_EPOCH,
    KafkaError.LEADER_NOT_AVAILABLE,
    KafkaError.NOT_COORDINATOR,
    KafkaError.NOT_LEADER_FOR_PARTITION,
    KafkaError.UNKNOWN_LEADER_EPOCH,
    KafkaError.UNKNOWN_TOPIC_OR_PART,
}


def wait_for_all(futures):
    return {key: future.result(TIMEOUT_SECONDS) for key, future in futures.items()}


def until(what, condition):
    deadline = time.monotonic() + TIMEOUT_SECONDS
    while not condition():
        assert time.monotonic() < deadline, f"Timed out waiting until {what}"
        time.sleep(0.1)


def waits_for_leader(query):
    """Makes a query wait for a leader, as Java's admin client does and librdkafka's does not."""

    def wrapper(*args, **kwargs):
        deadline = time.monotonic() + TIMEOUT_SECONDS
        while True:
            try:
                return query(*args, **kwargs)
            except KafkaException as exception:
                if exception.args[0].code() not in NO_LEADER or time.monotonic() > deadline:
                    raise
            time.sleep(0.1)

    return wrapper


def describe_bytes(data):
    """Returns short data as text, long data as its length and hash, and None as None."""
    if data is None:
        return None
    if len(data) <= 64:
        return data.decode("latin-1")
    return f"{len(data)} bytes {hashlib.sha256(data).hexdigest()[:16]}"


def describe_record(message):
    timestamp_type, timestamp = message.timestamp()
    return {
        "offset": message.offset(),
        "key": describe_bytes(message.key()),
        "value": describe_bytes(message.value()),
        "headers": [[name, describe_bytes(value)] for name, value in message.headers() or []],
        "timestamp": timestamp,
        "timestampType": timestamp_type,
    }


class Writer:
    """An idempotent producer that fails if a record is not acknowledged."""

    def __init__(self, settings):
        self.errors = []
        self.producer = Producer({
            "enable.idempotence": True,
            "message.max.bytes": MESSAGE_BYTES_MAX,
            # A batch ends at a flush.
            "linger.ms": 1_000,
            **settings,
        })
        if "transactional.id" in settings:
            self.producer.init_transactions(TIMEOUT_SECONDS)

    def send(self, topic, value, partition=0, **fields):
        self.producer.produce(
            topic, value, partition=partition, on_delivery=self._on_delivery, **fields
        )

    def flush(self):
        assert self.producer.flush(TIMEOUT_SECONDS) == 0, "Timed out flushing"
        assert not self.errors, self.errors

    def begin(self):
        self.producer.begin_transaction()

    def end(self, outcome):
        """Ends the transaction with "commit" or "abort", after its records are stored."""
        self.flush()
        getattr(self.producer, f"{outcome}_transaction")(TIMEOUT_SECONDS)

    def _on_delivery(self, error, _message):
        if error is not None:
            self.errors.append(error)


class Broker:
    """A Kafka cluster. Its public methods are the commands."""

    def __init__(self, settings):
        self.settings = settings
        self.admin = AdminClient({**settings, "socket.timeout.ms": TIMEOUT_SECONDS * 1_000})

    def writer(self, settings=None):
        return Writer({**self.settings, **(settings or {})})

    def consumer(self, group, settings=None):
        return Consumer({
            **self.settings,
            "group.id": group,
            "enable.auto.commit": False,
            "isolation.level": "read_committed",
            "auto.offset.reset": "error",
            "check.crcs": True,
            "fetch.wait.max.ms": 50,
            **(settings or {}),
        })

    def create(self, topic, partitions=1, configs=None, replicas=-1):
        new = NewTopic(topic, partitions, replicas, config=configs or {})
        wait_for_all(self.admin.create_topics([new]))
        self._until_served(topic, partitions)

    def grow(self, topic, partitions):
        wait_for_all(self.admin.create_partitions([NewPartitions(topic, partitions)]))
        self._until_served(topic, partitions)

    def delete(self, topics):
        wait_for_all(self.admin.delete_topics(topics))
        until("the topics are deleted", lambda: not set(topics) & set(self.topics()))

    def trim(self, topic, partition, offset):
        wait_for_all(self.admin.delete_records([TopicPartition(topic, partition, offset)]))

    def write(self, topic, values, partition=0, outcome=None, repeat=1):
        """Writes each value, repeated `repeat` times. With an outcome, uses a transaction."""
        writer = self.writer(outcome and {"transactional.id": f"write-{topic}"})
        if outcome:
            writer.begin()
        for value in values:
            writer.send(topic, value * repeat, partition, key=value, headers=[("h", "1")])
        writer.flush()
        if outcome:
            writer.end(outcome)
            self.settle([topic])

    def write_to_leader(self, topic, value):
        """Writes a record that the leader acknowledges without waiting for its followers."""
        writer = self.writer({"enable.idempotence": False, "acks": 1})
        writer.send(topic, value, 0)
        writer.flush()

    def write_old(self, topic, value):
        """Writes a record that fits message format 1, which has no headers or producer IDs."""
        writer = self.writer({"enable.idempotence": False})
        writer.send(topic, value, 0)
        writer.flush()

    def commit(self, group, topic, offset, partition=0, metadata=""):
        consumer = self.consumer(group)
        position = TopicPartition(topic, partition, offset, metadata)
        for result in consumer.commit(offsets=[position], asynchronous=False):
            assert result.error is None, result
        consumer.close()

    def consume(self, group, topic, count, reset="error", protocol="classic"):
        """Reads `count` records as a member of a group, commits, and returns their values."""
        consumer = self.consumer(group, {"auto.offset.reset": reset, "group.protocol": protocol})
        consumer.subscribe([topic])
        values = []
        while len(values) < count:
            message = consumer.poll(TIMEOUT_SECONDS)
            assert message is not None, f"Timed out reading {topic} after {values}"
            assert message.error() is None, message.error()
            values.append(describe_bytes(message.value()))
        consumer.commit(asynchronous=False)
        consumer.close()
        return values

    def join(self, group, topic, protocol):
        """Joins a group as a static member, which stays in it until its session expires."""
        consumer = self.consumer(group, {
            "auto.offset.reset": "latest",
            "group.protocol": protocol,
            "group.instance.id": "member",
        })
        consumer.subscribe([topic])
        until(f"{group} has an assignment", lambda: consumer.poll(0.1) or consumer.assignment())
        consumer.close()

    def topics(self):
        """Returns the number of partitions of each topic."""
        topics = self.admin.list_topics(timeout=TIMEOUT_SECONDS).topics
        return {
            name: len(topic.partitions)
            for name, topic in sorted(topics.items())
            if name not in INTERNAL_TOPICS
        }

    def configs(self, topics):
        resources = [ConfigResource("topic", topic) for topic in topics]
        return {
            resource.name: {name: entry.value for name, entry in entries.items()}
            for resource, entries in wait_for_all(self.admin.describe_configs(resources)).items()
        }

    def configure_group(self, group, name, value):
        entry = ConfigEntry(name, value, incremental_operation=AlterConfigOpType.SET)
        resource = ConfigResource("group", group, incremental_configs=[entry])
        wait_for_all(self.admin.incremental_alter_configs([resource]))

        def is_stored():
            return wait_for_all(self.admin.describe_configs([resource]))[resource][name].value == value

        until(f"{group} has the setting {name}", is_stored)

    @waits_for_leader
    def groups(self):
        """Returns the offset and metadata of each group that has any, by "TOPIC/PARTITION".

        The listing can miss groups while their coordinator moves.
        """
        listing = self.admin.list_consumer_groups().result(TIMEOUT_SECONDS)
        if listing.errors:
            raise KafkaException(listing.errors[0])
        partitions = self._partitions(self.topics())
        groups = {}
        for group in [group.group_id for group in listing.valid]:
            for it in self._committed(group, partitions):
                if it.offset >= 0:
                    position = {"offset": it.offset, "metadata": it.metadata or ""}
                    groups.setdefault(group, {})[f"{it.topic}/{it.partition}"] = position
        return groups

    @waits_for_leader
    def committed(self, group, topic, partition=0):
        """Returns the committed offset of a group, which is negative if it has none."""
        return self._committed(group, [TopicPartition(topic, partition)])[0].offset

    @waits_for_leader
    def offsets(self, topics, at="latest", isolation="READ_UNCOMMITTED"):
        """Returns an offset by "TOPIC/PARTITION": "earliest", "latest" or that of a time."""
        spec = getattr(OffsetSpec, at)() if isinstance(at, str) else OffsetSpec.for_timestamp(at)
        request = {partition: spec for partition in self._partitions(topics)}
        futures = self.admin.list_offsets(request, isolation_level=IsolationLevel[isolation])
        return {
            f"{it.topic}/{it.partition}": result.offset
            for it, result in wait_for_all(futures).items()
        }

    def settle(self, topics):
        """Waits for the markers of transactions, which Kafka writes after it has responded."""
        until(
            "no transaction is open",
            lambda: self.offsets(topics, isolation="READ_COMMITTED") == self.offsets(topics),
        )

    def read(self, topics, isolation="read_committed"):
        """Returns the records of each partition by "TOPIC/PARTITION"."""
        partitions = self._partitions(topics)
        records = {f"{it.topic}/{it.partition}": [] for it in partitions}
        unfinished = set(records)
        consumer = self.consumer(
            "reader", {"enable.partition.eof": True, "isolation.level": isolation}
        )
        consumer.assign([TopicPartition(it.topic, it.partition, OFFSET_BEGINNING) for it in partitions])
        while unfinished:
            message = consumer.poll(TIMEOUT_SECONDS)
            assert message is not None, f"Timed out reading {unfinished}"
            name = f"{message.topic()}/{message.partition()}"
            if message.error() is None:
                records[name].append(describe_record(message))
            elif message.error().code() == KafkaError._PARTITION_EOF:
                unfinished.discard(name)
            else:
                raise KafkaException(message.error())
        consumer.close()
        return records

    def _committed(self, group, partitions):
        """Returns the committed offsets of a group, without joining it.

        The admin client of librdkafka 2.14 cannot do this safely: if OffsetFetch fails with
        NOT_COORDINATOR, it dereferences the group state that only a consumer has, and crashes.
        """
        # With read_committed, the request would wait for the offsets of open transactions.
        consumer = self.consumer(group, {"isolation.level": "read_uncommitted"})
        try:
            positions = consumer.committed(partitions, TIMEOUT_SECONDS)
        finally:
            consumer.close()
        for position in positions:
            if position.error is not None:
                raise KafkaException(position.error)
        return positions

    def _partitions(self, topics):
        counts = self.topics()
        return [TopicPartition(topic, n) for topic in topics for n in range(counts[topic])]

    def _until_served(self, topic, partitions):
        until(f"{topic} has {partitions} partitions", lambda: self.topics().get(topic) == partitions)
        self.offsets([topic])


if __name__ == "__main__":
    arguments = json.loads(sys.argv[2])
    broker = Broker(arguments.pop("settings"))
    print(json.dumps(getattr(broker, sys.argv[1])(**arguments)))
