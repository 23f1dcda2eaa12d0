/** Scenarios for the delivery and acknowledgement of records in share groups. */
import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { ATTRIBUTE, encodeBatch } from "../batches.ts";
import type { Message } from "../codec.ts";
import { HANG_TIMEOUT_MS as timeoutMs } from "../connection.ts";
import type { Scenario, Session } from "../session.ts";
import { commitRequest, describeFields, produceRequest } from "./requests.ts";
import {
  ACCEPT,
  acknowledgements,
  createShareGroup,
  GAP,
  NO_WAIT,
  partitions,
  produce,
  REJECT,
  RELEASE,
  RENEW,
  ShareMember,
} from "./share_member.ts";
import { Producer } from "./transactions.ts";

/** A recent timestamp that is the same for both brokers. */
const STARTED_MS = Date.now();

/** The time for which a fetch may wait before more records are written. */
const MINIMUM_SIZE_WAIT_MS = 3_000;

const apis = ["ShareFetch", "ShareAcknowledge"];

/** The scenarios for ShareFetch and ShareAcknowledge. */
export const SHARE_RECORD_SCENARIOS: readonly Scenario[] = [
  { name: "share request validation", apis, run: validation },
  { name: "share sessions", apis, run: sessions },
  { name: "partitions of a share session", apis, run: sessionPartitions },
  { name: "contents of shared records", apis, run: contents },
  { name: "acknowledgement types", apis, run: acknowledgementTypes },
  { name: "invalid acknowledgements", apis, run: invalidAcknowledgements },
  { name: "delivery limit", apis, run: deliveryLimit },
  { name: "repeated failures", apis, run: repeatedFailures },
  { name: "expired lock", apis, run: expiredLock },
  { name: "renewal", apis, run: renewal },
  { name: "acquire modes", apis, run: acquireModes },
  { name: "record lock limit", apis, run: recordLockLimit },
  { name: "closed share sessions", apis, run: closedSessions },
  { name: "share start offsets", apis, run: startOffsets },
  { name: "latest share offset", apis, run: latestOffset },
  { name: "minimum size of a share fetch", apis, run: minimumSize },
  { name: "partly deleted batch", apis, run: partlyDeletedBatch },
  { name: "changed share topics", apis, run: changedTopics },
  ...["read_committed", "read_uncommitted"].map((level) => ({
    name: `share group with ${level}`,
    apis,
    run: (session: Session) => transactions(session, level),
  })),
];

async function validation(session: Session): Promise<void> {
  await createShareGroup(session);
  const senders = [
    { groupId: null },
    { memberId: null },
    { memberId: "" },
    { memberId: "m".repeat(37) },
    { shareSessionEpoch: 1 },
    { shareSessionEpoch: -1 },
    { shareSessionEpoch: -2 },
  ];
  for (const fields of senders) {
    using member = new ShareMember(session, "a");
    await member.fetch(describeFields(fields), { ...NO_WAIT, ...fields });
    await member.acknowledge(describeFields(fields), {
      shareSessionEpoch: 1,
      ...fields,
    });
  }
  using member = new ShareMember(session, "a");
  await member.acknowledge("initial epoch");
  await member.fetch("acknowledgement in the initial epoch", {
    ...NO_WAIT,
    ...acknowledgements([0, 0, ACCEPT]),
  });
  await produce(session, 1);
  await member.fetch("member ID that is no UUID", { memberId: "m" });
  using stranger = new ShareMember(session, "b");
  await stranger.poll("unknown group", { groupId: "$no" });
  await session.send("OffsetCommit", commitRequest({ groupId: "$other" }));
  await stranger.poll("classic group", { groupId: "$other" });
}

async function sessions(session: Session): Promise<void> {
  await createShareGroup(session);
  using member = new ShareMember(session, "a");
  await produce(session, 2);
  await member.fetch("new session");
  await member.fetch("idle session", NO_WAIT);
  await member.fetch("idle session that names its partition", {
    ...NO_WAIT,
    ...partitions([0]),
  });
  await member.acknowledge("no acknowledgements");
  for (const shareSessionEpoch of [1, 99]) {
    const name = `wrong epoch ${shareSessionEpoch}`;
    await member.fetch(name, { ...NO_WAIT, shareSessionEpoch });
    await member.acknowledge(name, { shareSessionEpoch });
  }
  await member.acknowledge(
    "after a wrong epoch",
    acknowledgements([0, 0, ACCEPT]),
  );
  member.sessionEpoch = 0;
  await member.fetch("replaced session", NO_WAIT);
  await member.acknowledge(
    "record of the replaced session",
    acknowledgements([1, 1, ACCEPT]),
  );
  using twin = new ShareMember(session, "a");
  twin.sessionEpoch = member.sessionEpoch;
  await twin.acknowledge("session of another connection");
}

async function sessionPartitions(session: Session): Promise<void> {
  await createShareGroup(session, {}, 2);
  using member = new ShareMember(session, "a");
  await member.fetch("no partitions", { ...NO_WAIT, topics: [] });
  await produce(session, 1, 0);
  await member.fetch("first partition", partitions([0]));
  await produce(session, 1, 1);
  await member.fetch("added partition", partitions([1]));
  await produce(session, 1, 1);
  await member.fetch("one partition with records");
  await produce(session, 1, 0);
  await member.fetch("forgotten partition", {
    ...NO_WAIT,
    forgottenTopicsData: { topicId: "$t", partitions: 0 },
  });
  await member.acknowledge(
    "forgotten partition",
    acknowledgements([0, 0, ACCEPT]),
  );
  const unknown = { "partition 9": ["$t", 9], "unknown topic": ["$no", 0] };
  for (const [name, [topicId, partitionIndex]] of Object.entries(unknown)) {
    using other = new ShareMember(session, name[0]!);
    await other.fetch(name, {
      ...NO_WAIT,
      topics: { topicId, partitions: { partitionIndex } },
    });
    await other.fetch(`${name}, again`, NO_WAIT);
    const { partitions } = acknowledgements([0, 0, ACCEPT]).topics;
    const topics = { topicId, partitions: { ...partitions, partitionIndex } };
    await other.acknowledge(name, { topics });
    await other.fetch(`${name}, acknowledged`, { ...NO_WAIT, topics });
  }
}

async function contents(session: Session): Promise<void> {
  await createShareGroup(session);
  using member = new ShareMember(session, "a");
  const records = encodeBatch([
    { key: "k", value: null, timestamp: 2000 },
    { key: "", value: "", headers: [["h", "1"], ["h", null]] },
  ], { attributes: ATTRIBUTE.gzip });
  await session.send("Produce", produceRequest("$t", { records }));
  await member.fetch("compressed batch");
  await member.acknowledge(
    "compressed batch",
    acknowledgements([0, 1, ACCEPT, RELEASE]),
  );
  await member.poll("part of a compressed batch");
}

async function acknowledgementTypes(session: Session): Promise<void> {
  await createShareGroup(session);
  using first = new ShareMember(session, "a");
  using second = new ShareMember(session, "b");
  await produce(session, 8);
  await first.fetch("first delivery");
  await second.fetch("locked records", NO_WAIT);
  await first.acknowledge(
    "one type for each record",
    acknowledgements([0, 3, ACCEPT, RELEASE, REJECT, GAP]),
  );
  await second.poll("released record");
  await first.acknowledge(
    "two ranges",
    acknowledgements([4, 4, ACCEPT], [6, 7, RELEASE]),
  );
  await second.fetch(
    "acceptance with a fetch",
    acknowledgements([1, 1, ACCEPT]),
  );
  await first.fetch("acceptance without a fetch", {
    ...NO_WAIT,
    maxRecords: 0,
    maxBytes: 0,
    ...acknowledgements([5, 5, ACCEPT]),
  });
  await second.acknowledge("last records", acknowledgements([6, 7, ACCEPT]));
  await first.fetch("all acknowledged", NO_WAIT);
}

async function invalidAcknowledgements(session: Session): Promise<void> {
  await createShareGroup(session);
  using holder = new ShareMember(session, "a");
  using other = new ShareMember(session, "b");
  await produce(session, 6);
  await holder.fetch("records to acknowledge");
  await other.fetch("session without records", NO_WAIT);
  await other.acknowledge("another's record", acknowledgements([0, 0, ACCEPT]));
  await holder.acknowledge("valid", acknowledgements([2, 2, ACCEPT]));
  const cases = {
    "accepted record": acknowledgements([2, 2, ACCEPT]),
    "release of an accepted record": acknowledgements([2, 2, RELEASE]),
    "range with an accepted record": acknowledgements([1, 3, ACCEPT]),
    "valid and invalid range": acknowledgements([0, 0, ACCEPT], [2, 2, ACCEPT]),
    "offset after the end": acknowledgements([9, 9, ACCEPT]),
    "range beyond the end": acknowledgements([5, 9, ACCEPT]),
    "negative offset": acknowledgements([-5, -5, ACCEPT]),
    "reversed range": acknowledgements([1, 0, ACCEPT]),
    "overlapping ranges": acknowledgements([3, 5, ACCEPT], [4, 5, ACCEPT]),
    "descending ranges": acknowledgements([4, 4, ACCEPT], [3, 3, ACCEPT]),
    "no type": acknowledgements([0, 0]),
    "too few types": acknowledgements([3, 5, ACCEPT, ACCEPT]),
    "type 5": acknowledgements([0, 0, 5]),
    "renewal without its flag": acknowledgements([0, 0, RENEW]),
    "no ranges": acknowledgements(),
  };
  for (const [name, fields] of Object.entries(cases)) {
    await holder.acknowledge(name, fields);
    await holder.fetch(name, { ...NO_WAIT, ...fields });
  }
  await holder.acknowledge(
    "after invalid acknowledgements",
    acknowledgements([0, 1, ACCEPT], [3, 5, ACCEPT]),
  );
  await holder.acknowledge(
    "offset before the start",
    acknowledgements([0, 0, ACCEPT]),
  );
}

async function deliveryLimit(session: Session): Promise<void> {
  await createShareGroup(session, { "share.delivery.count.limit": "3" });
  using member = new ShareMember(session, "a");
  await produce(session, 1);
  for (let count = 1; count <= 3; count++) {
    await member.fetch(`delivery ${count}`);
    await member.acknowledge(
      `release ${count}`,
      acknowledgements([0, 0, RELEASE]),
    );
  }
  await produce(session, 1);
  await member.fetch("after the delivery limit");
}

/** Releases all records of each delivery, like a consumer that one of them crashes. */
async function repeatedFailures(session: Session): Promise<void> {
  await createShareGroup(session);
  using member = new ShareMember(session, "a");
  await produce(session, 8);
  for (let count = 1; count <= 5; count++) {
    const { responses } = await member.fetch(`failing delivery ${count}`);
    const { records } = responses[0].partitions[0];
    await member.acknowledge(
      `failure ${count}`,
      acknowledgements([records[0].offset, records.at(-1).offset, RELEASE]),
    );
  }
}

async function expiredLock(session: Session): Promise<void> {
  await createShareGroup(session, { "share.record.lock.duration.ms": "15000" });
  using holder = new ShareMember(session, "a");
  using other = new ShareMember(session, "b");
  await produce(session, 2);
  await holder.fetch("before an expiry");
  await holder.acknowledge(
    "before an expiry",
    acknowledgements([1, 1, ACCEPT]),
  );
  await other.poll("after an expiry", { maxWaitMs: 1_000 });
  await holder.acknowledge("expired lock", acknowledgements([0, 0, ACCEPT]));
  await other.acknowledge("after an expiry", acknowledgements([0, 0, ACCEPT]));
}

async function renewal(session: Session): Promise<void> {
  if (session.version("ShareFetch") < 2) return;
  await createShareGroup(session, { "share.record.lock.duration.ms": "45000" });
  using member = new ShareMember(session, "a");
  await produce(session, 3);
  await member.fetch("records to renew");
  const renew = { isRenewAck: true, ...acknowledgements([0, 0, RENEW]) };
  const noFetch = { ...NO_WAIT, minBytes: 0, maxBytes: 0, maxRecords: 0 };
  await member.acknowledge("renewal", renew);
  await produce(session, 1);
  await member.fetch("renewal", { ...renew, ...noFetch });
  await member.acknowledge("renewal and acceptance", {
    isRenewAck: true,
    ...acknowledgements([0, 1, RENEW, ACCEPT]),
  });
  await member.acknowledge("renewal of an accepted record", {
    isRenewAck: true,
    ...acknowledgements([1, 1, RENEW]),
  });
  await member.acknowledge("renewal flag without a renewal", {
    isRenewAck: true,
    ...acknowledgements([2, 2, ACCEPT]),
  });
  await session.configureGroup("$g", {
    "share.renew.acknowledge.enable": "false",
  });
  await member.acknowledge("disabled renewal", renew);
  await member.fetch("disabled renewal", { ...renew, ...noFetch });
  await member.fetch("renewal with a fetch", renew);
  await member.acknowledge("after renewals", acknowledgements([0, 0, ACCEPT]));
}

async function acquireModes(session: Session): Promise<void> {
  await createShareGroup(session);
  using member = new ShareMember(session, "a");
  await produce(session, 4);
  await member.fetch("batch larger than maxRecords", { maxRecords: 2 });
  using other = new ShareMember(session, "b");
  await other.fetch("rest of the batch", NO_WAIT);
  await produce(session, 1);
  await member.fetch("maxBytes=1", { maxBytes: 1 });
  if (session.version("ShareFetch") < 2) return;
  await produce(session, 3);
  const limited = { shareAcquireMode: 1, maxRecords: 2 };
  await member.fetch("record limit", limited);
  await member.fetch("record limit, rest of the batch", limited);
  await member.fetch("acquire mode 2", { ...NO_WAIT, shareAcquireMode: 2 });
}

async function recordLockLimit(session: Session): Promise<void> {
  await createShareGroup(session, {
    "share.partition.max.record.locks": "100",
  });
  using member = new ShareMember(session, "a");
  await produce(session, 100);
  await member.fetch("up to the lock limit");
  await produce(session, 1);
  await member.fetch("at the lock limit", NO_WAIT);
  await member.acknowledge("all but one", acknowledgements([1, 99, ACCEPT]));
  await member.fetch("behind one locked record", { maxWaitMs: 500 });
}

async function closedSessions(session: Session): Promise<void> {
  await createShareGroup(session, { "share.delivery.count.limit": "10" });
  using first = new ShareMember(session, "a");
  using second = new ShareMember(session, "b");
  // Kafka can lose delivery counts when the last session of a group disconnects.
  using idle = new ShareMember(session, "c");
  await idle.fetch("no partitions", { ...NO_WAIT, topics: [] });
  const close = { shareSessionEpoch: -1 };
  await produce(session, 3);
  await first.fetch("before a close");
  await first.acknowledge("close", {
    ...close,
    ...acknowledgements([0, 0, ACCEPT]),
  });
  await first.acknowledge("closed session", { shareSessionEpoch: 2 });
  await second.poll("after a close");
  await second.fetch("close", {
    ...close,
    ...NO_WAIT,
    ...acknowledgements([1, 1, ACCEPT]),
  });
  await first.poll("after a close with ShareFetch");
  first[Symbol.dispose]();
  await second.poll("after a disconnect");
  await first.fetch("session of a closed connection", NO_WAIT);
  await second.awaitAssignment();
  await second.leave();
  await second.acknowledge("after a leave", acknowledgements([2, 2, ACCEPT]));
}

async function startOffsets(session: Session): Promise<void> {
  await createShareGroup(session, {
    "share.auto.offset.reset": "by_duration:PT1H",
  });
  using member = new ShareMember(session, "a");
  await produce(session, 2);
  const records = encodeBatch([{ timestamp: STARTED_MS }]);
  await session.send("Produce", produceRequest("$t", { records }));
  await member.fetch("start by duration");
  await member.acknowledge(
    "start by duration",
    acknowledgements([2, 2, ACCEPT]),
  );
  await produce(session, 1);
  await member.fetch("record to delete");
  // The scenario "partly deleted batch" covers a deletion inside a batch.
  await produce(session, 1);
  await produce(session, 1);
  await session.send("DeleteRecords", {
    topics: { name: "$t", partitions: { offset: 5 } },
    timeoutMs,
  });
  await member.poll("after deleted records");
  await member.acknowledge(
    "deleted record",
    acknowledgements([3, 3, ACCEPT], [5, 5, ACCEPT]),
  );
}

async function minimumSize(session: Session): Promise<void> {
  await createShareGroup(session);
  using member = new ShareMember(session, "a");
  await produce(session, 1);
  await member.fetch("before a minimum size");
  await produce(session, 1);
  // Only the second batch reaches the minimum.
  const fetched = member.fetch("minBytes=1000", { minBytes: 1_000 });
  await Promise.race([fetched, sleep(MINIMUM_SIZE_WAIT_MS)]);
  const records = encodeBatch([{ value: "v".repeat(1_000) }]);
  await session.send("Produce", produceRequest("$t", { records }));
  await fetched;
}

async function partlyDeletedBatch(session: Session): Promise<void> {
  await createShareGroup(session);
  using member = new ShareMember(session, "a");
  await produce(session, 1);
  await member.fetch("before a partial deletion");
  await produce(session, 2);
  await session.send("DeleteRecords", {
    topics: { name: "$t", partitions: { offset: 2 } },
    timeoutMs,
  });
  await member.poll("partly deleted batch");
}

async function latestOffset(session: Session): Promise<void> {
  await createShareGroup(session, { "share.auto.offset.reset": "latest" });
  using member = new ShareMember(session, "a");
  await produce(session, 2);
  await member.fetch("start at the end", NO_WAIT);
  // Kafka looks up the end in the background, so it may skip more records.
  for (let step = 0;; step++) {
    await produce(session, 1);
    const { responses } = await session.send("ShareFetch", {
      groupId: "$g",
      memberId: "b",
      maxWaitMs: 100,
      maxRecords: 500,
      batchSize: 500,
      ...partitions([0]),
    });
    const [range] = responses[0].partitions[0].acquiredRecords;
    assert(range ? range.firstOffset >= 2 : step < 500, "Wrong start offset");
    if (range) return;
  }
}

async function changedTopics(session: Session): Promise<void> {
  await createShareGroup(session);
  using member = new ShareMember(session, "a");
  await produce(session, 1);
  await member.fetch("before a waiting fetch");
  // Kafka can miss a record that is written while the fetch starts to wait.
  await Promise.all([
    member.poll("waiting fetch", { maxWaitMs: 2_000 }),
    produce(session, 1),
  ]);
  await session.send("DeleteTopics", { topics: { name: "$t" }, timeoutMs });
  await session.awaitMetadata();
  await member.acknowledge("deleted topic", acknowledgements([0, 0, ACCEPT]));
  await member.fetch("deleted topic", NO_WAIT);
  await session.createTopic("$t", 1, { "cleanup.policy": "compact" });
  const records = encodeBatch([{ key: "k" }]);
  await session.send("Produce", produceRequest("$t", { records }));
  await member.awaitAssignment();
  await member.poll("compacted topic");
}

async function transactions(session: Session, level: string): Promise<void> {
  await createShareGroup(session, { "share.isolation.level": level });
  using member = new ShareMember(session, "a");
  const producer = new Producer(session);
  await produce(session, 1);
  await member.fetch("before a transaction");
  await producer.init("for a share group");
  await producer.addPartitions("for a share group");
  const header: Message = {
    ...producer.identity,
    attributes: ATTRIBUTE.transactional,
    baseSequence: 0,
  };
  await session.send(
    "Produce",
    produceRequest(
      "$t",
      { records: encodeBatch([{}], header) },
      { transactionalId: header.transactionalId },
    ),
  );
  await member.fetch(`${level} during a transaction`, NO_WAIT);
  await producer.end("for a share group", "abort");
  await produce(session, 1);
  await member.poll(`${level} after an abort`);
}
