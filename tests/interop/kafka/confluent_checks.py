"""Checks an agent with confluent-kafka: python confluent_checks.py JSON.

JSON comes from `KafkaCluster.toScriptArgument`. The checks run concurrently,
each on its own topics, and print "ok NAME" or "failed NAME: WHY".
"""

import json
import os
import subprocess
import sys
import time
import traceback
from concurrent.futures import ThreadPoolExecutor

from confluent_kafka import (
    TIMESTAMP_CREATE_TIME,
    TIMESTAMP_LOG_APPEND_TIME,
    Consumer,
    ConsumerGroupState,
    ConsumerGroupTopicPartitions,
    KafkaError,
    KafkaException,
    Producer,
    TopicPartition,
)
from confluent_kafka.admin import (
    AclBinding,
    AclBindingFilter,
    AdminClient,
    AlterConfigOpType,
    ConfigEntry,
    ConfigResource,
    NewPartitions,
    NewTopic,
    OffsetSpec,
)

CLUSTER = json.loads(sys.argv[1])
ROOT, ALICE, NOBODY = (CLUSTER[name] for name in ("root", "alice", "nobody"))
TIMEOUT_SECONDS = 40
ADMIN = AdminClient(ROOT)
CHECKS = []


def check(function):
    CHECKS.append(function)
    return function


def equal(actual, expected):
    assert actual == expected, f"got {actual!r:.500}, expected {expected!r:.500}"


def result(futures):
    """Returns the result of an admin request for one resource."""
    (future,) = futures.values()
    return future.result(TIMEOUT_SECONDS)


def fails(code, action):
    """Asserts that an action raises an error code, and returns the error."""
    try:
        action()
    except KafkaException as exception:
        error = exception.args[0]
        assert error.code() == code, error
        return error
    raise AssertionError(f"expected {KafkaError(code).name()}")


def proglog(*args):
    command = [*CLUSTER["program"], *args, *CLUSTER["flags"]]
    process = subprocess.run(command, env={**os.environ, **CLUSTER["env"]}, capture_output=True)
    assert process.returncode == 0, process.stderr
    return process.stdout.decode()


def create(topic, partitions=1, config=None):
    result(ADMIN.create_topics([NewTopic(topic, partitions, config=config or {})]))


def produce(topic, records, settings=ROOT):
    """Writes records, and returns their offsets. Raises the first error."""
    producer, reports = Producer(settings), []
    for record in records:
        producer.produce(topic, **record, on_delivery=lambda *report: reports.append(report))
    equal(producer.flush(TIMEOUT_SECONDS), 0)
    for error, _ in reports:
        if error:
            raise KafkaException(error)
    return [message.offset() for _, message in reports]


def new_consumer(group, settings=ROOT):
    return Consumer({
        "group.id": group,
        "auto.offset.reset": "earliest",
        "enable.auto.commit": False,
        "heartbeat.interval.ms": 100,
        "fetch.wait.max.ms": 50,
        "check.crcs": True,
        **settings,
    })


def take(consumer):
    message = consumer.poll(TIMEOUT_SECONDS)
    assert message is not None, "no record arrived"
    if message.error() and message.error().code() != KafkaError._PARTITION_EOF:
        raise KafkaException(message.error())
    return message


def read(topic, partition=0, settings=ROOT):
    """Returns all records of a partition."""
    consumer = new_consumer(f"{topic}-reader", {**settings, "enable.partition.eof": True})
    try:
        consumer.assign([TopicPartition(topic, partition, -2)])
        messages = []
        while not (message := take(consumer)).error():
            messages.append(message)
        return messages
    finally:
        consumer.close()


class Member:
    """A consumer that records its assignment and its revoked partitions."""

    def __init__(self, topic, settings):
        self.partitions, self.revoked = set(), []
        self.consumer = new_consumer(topic, {**ROOT, **settings})
        self.consumer.subscribe([topic], on_assign=self.assign, on_revoke=self.revoke)

    def assign(self, _, partitions):
        self.partitions |= {p.partition for p in partitions}

    def revoke(self, _, partitions):
        self.partitions -= {p.partition for p in partitions}
        self.revoked += [p.partition for p in partitions]


def balance(members, partition_count):
    """Polls until the members have equal shares of the partitions."""
    deadline = time.monotonic() + TIMEOUT_SECONDS
    while any(len(m.partitions) != partition_count // len(members) for m in members):
        assert time.monotonic() < deadline, [m.partitions for m in members]
        for member in members:
            message = member.consumer.poll(0.02)
            assert message is None, message.error()
    equal(sorted(p for m in members for p in m.partitions), list(range(partition_count)))


@check
def an_idempotent_producer_writes_with_each_codec():
    create("codecs")
    values = []
    for codec in ("none", "gzip", "snappy", "lz4", "zstd"):
        batch = [f"{codec} {n} ".encode() * (n % 40 + 1) for n in range(1000)]
        settings = {**ROOT, "compression.type": codec, "enable.idempotence": True, "batch.num.messages": 300}
        offsets = produce("codecs", [{"value": value} for value in batch], settings)
        equal(offsets, list(range(len(values), len(values) + len(batch))))
        values += batch
    equal([message.value() for message in read("codecs")], values)
    equal(proglog("consume", "--log=codecs").encode().splitlines(), values)


@check
def nulls_empty_values_headers_and_timestamps_survive():
    create("fields")
    headers = [("a", b"1"), ("a", b"\xff"), ("empty", b""), ("null", None)]
    records = [
        {"key": None, "value": b"v", "timestamp": 5000},
        {"key": b"", "value": b"", "timestamp": 1},
        {"key": b"k", "value": None, "timestamp": 4_000_000_000_000},
        {"key": b"\x00\xff", "value": b"\xfe", "timestamp": 7, "headers": headers},
    ]
    produce("fields", records)
    equal(
        [(m.key(), m.value(), m.timestamp(), m.headers()) for m in read("fields")],
        [(r["key"], r["value"], (TIMESTAMP_CREATE_TIME, r["timestamp"]), r.get("headers")) for r in records],
    )
    printed = [json.loads(line) for line in proglog("consume", "--log=fields", "--json").splitlines()]
    equal(
        [(r.get("key"), r["value"], r["timestamp_ms"]) for r in printed[:3]],
        [(None, "v", 5000), ("", "", 1), ("k", None, 4_000_000_000_000)],
    )
    equal([header.get("value", "binary") for header in printed[3]["headers"]], ["1", "binary", "", None])


@check
def offsets_are_found_by_record_time():
    create("times")
    produce("times", [{"value": b"v", "timestamp": t} for t in (1000, 3000, 2000, 9000, 4000)])

    def find(spec):
        return result(ADMIN.list_offsets({TopicPartition("times", 0): spec})).offset

    equal([find(OffsetSpec.for_timestamp(t)) for t in (1, 1001, 3001, 9001)], [0, 1, 3, -1])
    equal([find(s) for s in (OffsetSpec.earliest(), OffsetSpec.latest(), OffsetSpec.max_timestamp())], [0, 5, 3])


@check
def topic_settings_apply():
    create("strict", config={"max.message.bytes": "1000", "message.timestamp.type": "LogAppendTime"})
    fails(KafkaError.MSG_SIZE_TOO_LARGE, lambda: produce("strict", [{"value": b"x" * 2000}]))
    produce("strict", [{"value": b"v", "timestamp": 5}])
    ((kind, time_ms),) = [message.timestamp() for message in read("strict")]
    equal(kind, TIMESTAMP_LOG_APPEND_TIME)
    assert time_ms > 5, time_ms


@check
def topics_are_created_grown_configured_trimmed_and_deleted():
    create("admin", 2, {"retention.ms": "3600000"})
    fails(KafkaError.TOPIC_ALREADY_EXISTS, lambda: create("admin"))
    fails(KafkaError.INVALID_CONFIG, lambda: create("admin-2", config={"no.such.key": "1"}))
    result(ADMIN.create_partitions([NewPartitions("admin", 3)]))
    equal(sorted(ADMIN.list_topics(timeout=TIMEOUT_SECONDS).topics["admin"].partitions), [0, 1, 2])
    change = ConfigEntry("retention.bytes", "5000000", incremental_operation=AlterConfigOpType.SET)
    result(ADMIN.incremental_alter_configs([ConfigResource("topic", "admin", incremental_configs=[change])]))
    config = result(ADMIN.describe_configs([ConfigResource("topic", "admin")]))
    equal([config[name].value for name in ("retention.ms", "retention.bytes")], ["3600000", "5000000"])
    produce("admin", [{"value": value, "partition": 2} for value in (b"a", b"b", b"c")])
    equal(result(ADMIN.delete_records([TopicPartition("admin", 2, 2)])).low_watermark, 2)
    equal([message.value() for message in read("admin", 2)], [b"c"])
    equal(proglog("consume", "--log=admin/2"), "c\n")
    result(ADMIN.delete_topics(["admin"]))
    assert "admin" not in ADMIN.list_topics(timeout=TIMEOUT_SECONDS).topics


@check
def the_cluster_is_described():
    cluster = ADMIN.describe_cluster().result(TIMEOUT_SECONDS)
    equal(cluster.cluster_id, ADMIN.list_topics(timeout=TIMEOUT_SECONDS).cluster_id)
    equal([f"{node.host}:{node.port}" for node in cluster.nodes], [ROOT["bootstrap.servers"]])


@check
def a_compacted_topic_keeps_the_last_value_of_each_key():
    create("compacted", config={"cleanup.policy": "compact"})
    fails(KafkaError.INVALID_RECORD, lambda: produce("compacted", [{"value": b"no key"}]))
    records = [{"key": b"%d" % (n % 3), "value": b"%d" % n} for n in range(100)]
    produce("compacted", [{"key": b"first", "value": b"kept"}, *records, {"key": b"0", "value": None}])
    proglog("cluster", "pack")
    equal(
        [(m.offset(), m.key(), m.value()) for m in read("compacted")],
        [(0, b"first", b"kept"), (98, b"1", b"97"), (99, b"2", b"98"), (101, b"0", None)],
    )


@check
def a_group_commits_and_is_described_reset_and_deleted():
    create("commits")
    produce("commits", [{"value": b"%d" % n} for n in range(5)])

    def take_and_commit():
        consumer = new_consumer("commits")
        consumer.subscribe(["commits"])
        message = take(consumer)
        consumer.commit(message, asynchronous=False)
        group = result(ADMIN.describe_consumer_groups(["commits"]))
        equal(group.state, ConsumerGroupState.STABLE)
        equal([m.assignment.topic_partitions for m in group.members], [[TopicPartition("commits", 0)]])
        fails(KafkaError.NON_EMPTY_GROUP, lambda: result(ADMIN.delete_consumer_groups(["commits"])))
        consumer.close()
        return message.value()

    def list_groups():
        return [group.group_id for group in ADMIN.list_consumer_groups().result(TIMEOUT_SECONDS).valid]

    equal([take_and_commit(), take_and_commit()], [b"0", b"1"])
    offsets = result(ADMIN.list_consumer_group_offsets([ConsumerGroupTopicPartitions("commits")]))
    equal([(p.topic, p.offset) for p in offsets.topic_partitions], [("commits", 2)])
    rewind = ConsumerGroupTopicPartitions("commits", [TopicPartition("commits", 0, 1)])
    result(ADMIN.alter_consumer_group_offsets([rewind]))
    equal(take_and_commit(), b"1")
    assert "commits" in list_groups()
    result(ADMIN.delete_consumer_groups(["commits"]))
    assert "commits" not in list_groups()


@check
def a_cooperative_rebalance_revokes_only_the_partitions_that_move():
    create("cooperative", 4)
    settings = {"partition.assignment.strategy": "cooperative-sticky"}
    first = Member("cooperative", settings)
    balance([first], 4)
    second = Member("cooperative", settings)
    balance([first, second], 4)
    equal(sorted(first.revoked), sorted(second.partitions))
    second.consumer.close()
    balance([first], 4)
    equal(len(first.revoked), 2)
    first.consumer.close()


@check
def a_static_member_restarts_without_a_rebalance():
    create("static", 4)
    first = Member("static", {"group.instance.id": "first"})
    balance([first], 4)
    second = Member("static", {"group.instance.id": "second"})
    balance([first, second], 4)
    partitions, first.revoked = set(second.partitions), []
    second.consumer.close()
    restarted = Member("static", {"group.instance.id": "second"})
    balance([first, restarted], 4)
    equal((restarted.partitions, first.revoked), (partitions, []))
    first.consumer.close()
    restarted.consumer.close()


@check
def a_consumer_reads_a_recreated_topic_from_its_start():
    def fill(prefix, count):
        create("recreated")
        values = [f"{prefix}{n}".encode() for n in range(count)]
        produce("recreated", [{"value": value} for value in values])
        return values

    # With this default, OFFSET_OUT_OF_RANGE would skip all new records.
    consumer = new_consumer("recreated", {**ROOT, "auto.offset.reset": "latest"})
    values = fill("old", 3)
    partitions = [TopicPartition("recreated", 0, 0)]
    consumer.assign(partitions)
    for prefix, count in [("longer", 5), ("shorter", 2)]:
        equal([take(consumer).value() for _ in values], values)
        consumer.pause(partitions)
        result(ADMIN.delete_topics(["recreated"]))
        values = fill(prefix, count)
        consumer.resume(partitions)
    equal([take(consumer).value() for _ in values], values)
    consumer.close()


@check
def an_acl_is_described_and_deleted_as_it_was_created():
    acl = AclBinding("TOPIC", "acl-", "PREFIXED", "User:carol", "*", "READ", "DENY")
    selection = AclBindingFilter("ANY", None, "ANY", "User:carol", None, "ANY", "ANY")
    result(ADMIN.create_acls([acl]))
    equal(ADMIN.describe_acls(selection).result(TIMEOUT_SECONDS), [acl])
    equal(result(ADMIN.delete_acls([selection])), [acl])


@check
def a_token_has_the_permissions_of_its_subject():
    admin = AdminClient(ALICE)
    result(admin.create_topics([NewTopic("alice-events", 2)]))
    produce("alice-events", [{"value": b"mine", "partition": 1}], {**ALICE, "enable.idempotence": True})
    equal([message.value() for message in read("alice-events", 1, ALICE)], [b"mine"])
    create("shared")
    denied = KafkaError.TOPIC_AUTHORIZATION_FAILED
    fails(denied, lambda: produce("shared", [{"value": b"x"}], ALICE))
    fails(denied, lambda: result(admin.delete_topics(["shared"])))
    fails(denied, lambda: result(admin.create_topics([NewTopic("other", 1)])))
    equal(read("shared", 0, ALICE), [])
    stranger = AdminClient(NOBODY)
    equal(stranger.list_topics(timeout=TIMEOUT_SECONDS).topics, {})


@check
def a_subject_cannot_join_the_group_of_another():
    create("alice-owned")
    owner = Member("alice-owned", {})
    balance([owner], 1)
    other = new_consumer("alice-owned", ALICE)
    other.subscribe(["alice-owned"])
    fails(KafkaError.GROUP_AUTHORIZATION_FAILED, lambda: take(other))
    other.close()
    owner.consumer.close()


@check
def a_transaction_commits_or_aborts_its_records_and_offsets():
    create("payments")
    settings = {"transactional.id": "payments", "compression.type": "lz4"}
    producer, consumer = Producer({**ROOT, **settings}), new_consumer("payments")
    producer.init_transactions(TIMEOUT_SECONDS)
    for number, end in enumerate([producer.commit_transaction, producer.abort_transaction] * 2):
        producer.begin_transaction()
        producer.produce("payments", b"%d" % number * 10_000)
        equal(producer.flush(TIMEOUT_SECONDS), 0)
        offsets = [TopicPartition("payments", 0, number)]
        producer.send_offsets_to_transaction(offsets, consumer.consumer_group_metadata(), TIMEOUT_SECONDS)
        end(TIMEOUT_SECONDS)
    equal([(message.offset(), message.value()[:1]) for message in read("payments")], [(0, b"0"), (2, b"2")])
    equal(consumer.committed([TopicPartition("payments", 0)], TIMEOUT_SECONDS)[0].offset, 2)
    consumer.close()
    other = Producer({**ALICE, **settings})
    code = KafkaError.TRANSACTIONAL_ID_AUTHORIZATION_FAILED
    assert fails(code, lambda: other.init_transactions(TIMEOUT_SECONDS)).fatal()


def run(function):
    name = function.__name__.replace("_", " ")
    try:
        function()
        return f"ok {name}"
    except Exception:
        return f"failed {name}: {traceback.format_exc()!r}"


with ThreadPoolExecutor(4) as pool:
    for line in pool.map(run, CHECKS):
        print(line, flush=True)
