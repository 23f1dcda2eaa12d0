/** Scenarios for producing, fetching, searching and deleting records. */
import { Buffer } from "node:buffer";
import { ATTRIBUTE, encodeBatch } from "../batches.ts";
import type { Message } from "../codec.ts";
import { HANG_TIMEOUT_MS as timeoutMs } from "../connection.ts";
import type { Scenario, Session } from "../session.ts";
import {
  describeFields,
  fetchRequest,
  INT64_MAX,
  listOffsetsRequest,
  produceRequest,
} from "./requests.ts";

/** The scenarios for records. */
export const RECORD_SCENARIOS: readonly Scenario[] = [
  {
    name: "log bounds",
    apis: ["Fetch", "ListOffsets", "DeleteRecords", "OffsetForLeaderEpoch"],
    run: logBounds,
  },
  { name: "batch validation", apis: ["Produce"], run: batchValidation },
  {
    name: "topic policies",
    apis: ["Produce", "Fetch", "DeleteRecords"],
    run: topicPolicies,
  },
  {
    name: "idempotence",
    apis: ["Produce", "DescribeProducers"],
    run: idempotence,
  },
  {
    name: "random records",
    apis: ["Produce", "Fetch", "ListOffsets"],
    run: randomRecords,
  },
];

const FUTURE_EPOCH = 2 ** 31 - 1;
/** A wait that fails the test unless the broker responds early. */
const LONG_WAIT_MS = 2 * timeoutMs;

function batchAt(...times: (number | bigint)[]): Buffer {
  return encodeBatch(times.map((timestamp) => ({ timestamp })));
}

/** Checks a fetch from "$t". Like a client, it drops the records before the fetch offset. */
function checkFetch(
  session: Session,
  name: string,
  partition: Message,
  rest = {},
): Promise<Message> {
  return session.check("Fetch", name, fetchRequest("$t", partition, rest), {
    adjust({ responses }) {
      for (const result of responses[0]?.partitions ?? []) {
        result.records &&= result.records.filter(({ offset }: Message) =>
          offset >= (partition.fetchOffset ?? 0)
        );
      }
    },
  });
}

function checkDeletion(
  session: Session,
  name: string,
  topic: string,
  partitions: Message,
): Promise<Message> {
  return session.check("DeleteRecords", name, {
    timeoutMs,
    topics: { name: topic, partitions },
  });
}

async function logBounds(session: Session): Promise<void> {
  const leaderEpoch = await session.createTopic("$t");
  const probe = async (state: string) => {
    for (const timestamp of [-7, -6, -5, -4, -3, -2, -1, 0, 2500, 9000, 9001]) {
      await session.check(
        "ListOffsets",
        `${state} log, time ${timestamp}`,
        listOffsetsRequest("$t", { timestamp }),
      );
    }
    for (const fetchOffset of [-1, 0, 3, 5, 6]) {
      await checkFetch(session, `${state} log, offset ${fetchOffset}`, {
        fetchOffset,
      });
    }
    await session.check("OffsetForLeaderEpoch", `${state} log`, {
      topics: {
        topic: "$t",
        partitions: { leaderEpoch, currentLeaderEpoch: leaderEpoch },
      },
    });
  };
  await probe("empty");
  await session.check(
    "Produce",
    "first batch",
    produceRequest("$t", { records: batchAt(1000, 9000, 2000) }),
  );
  await session.check(
    "Produce",
    "second batch",
    produceRequest("$t", { records: batchAt(3000, 9000) }),
  );
  await probe("filled");
  await unusualReads(session);
  await checkFetch(session, "current epoch", {
    currentLeaderEpoch: leaderEpoch,
  });
  for (const offset of [6, INT64_MAX, -2, 0, 3, 1]) {
    await checkDeletion(session, `before ${offset}`, "$t", { offset });
  }
  await probe("trimmed");
  await checkDeletion(session, "all", "$t", { offset: -1 });
  await probe("emptied");
  await checkDeletion(session, "unknown topic", "$no", {});
  await checkDeletion(session, "unknown partition", "$t", {
    partitionIndex: 9,
  });
  await session.check(
    "Produce",
    "after deletion",
    produceRequest("$t", { records: batchAt(1) }),
  );
}

async function unusualReads(session: Session): Promise<void> {
  for (
    const partitions of [
      { leaderEpoch: -1 },
      { leaderEpoch: FUTURE_EPOCH },
      { partition: 9 },
      { currentLeaderEpoch: FUTURE_EPOCH },
    ]
  ) {
    await session.check("OffsetForLeaderEpoch", describeFields(partitions), {
      topics: { topic: "$t", partitions },
    });
  }
  for (
    const partition of [
      { partition: 9 },
      { partition: -1 },
      { partitionMaxBytes: 1 },
      { partitionMaxBytes: 0 },
      { currentLeaderEpoch: FUTURE_EPOCH },
      { fetchOffset: INT64_MAX },
    ]
  ) {
    await checkFetch(session, describeFields(partition), partition);
  }
  for (
    const rest of [
      { maxBytes: 0 },
      { minBytes: 99999, maxWaitMs: 20 },
      { minBytes: 1, maxWaitMs: -1 },
      { sessionId: 7, sessionEpoch: 1 },
      { sessionEpoch: 1 },
      { sessionEpoch: 0 },
      { isolationLevel: 1 },
    ]
  ) {
    await checkFetch(session, describeFields(rest), {}, rest);
  }
  const waiting = { minBytes: 1, maxWaitMs: LONG_WAIT_MS };
  await checkFetch(
    session,
    "no minimum size",
    { fetchOffset: 5 },
    { ...waiting, minBytes: 0 },
  );
  await checkFetch(session, "duplicate", [{}, {}]);
  await session.check("Fetch", "no topics", waiting);
  await session.check(
    "Fetch",
    "unknown topic",
    fetchRequest("$no", {}, waiting),
  );
  for (
    const partition of [
      { partitionIndex: 9 },
      { timestamp: INT64_MAX },
      { currentLeaderEpoch: FUTURE_EPOCH },
    ]
  ) {
    await session.check(
      "ListOffsets",
      describeFields(partition),
      listOffsetsRequest("$t", partition),
    );
  }
  await session.check(
    "ListOffsets",
    "unknown topic",
    listOffsetsRequest("$no", {}),
  );
  await session.check(
    "ListOffsets",
    "duplicate",
    listOffsetsRequest("$t", [{ timestamp: -1 }, { timestamp: -2 }]),
  );
}

async function batchValidation(session: Session): Promise<void> {
  await session.createTopic("$t");
  // Offsets are relative to the end of the log, so that one difference does not affect later cases.
  const check = async (name: string, records: Buffer | null, rest = {}) => {
    const { topics } = await session.send(
      "ListOffsets",
      listOffsetsRequest("$t", { timestamp: -1 }),
    );
    await session.check(
      "Produce",
      name,
      produceRequest("$t", { records }, rest),
      {
        adjust({ responses: [{ partitionResponses: [result] }] }) {
          if (result.errorCode === 0) {
            result.baseOffset -= topics[0].partitions[0].offset;
          }
        },
      },
    );
  };
  const records = encodeBatch();
  await check("no bytes", Buffer.alloc(0));
  await check("no records", encodeBatch([]));
  await check("truncated batch", records.subarray(0, -1));
  await check("two batches", Buffer.concat([records, records]));
  await check("time in nanoseconds", batchAt(1700000000123456789n));
  await check("time in 2200", batchAt(Date.UTC(2200)));
  await check("equal offset deltas", encodeBatch([{}, { offsetDelta: 0 }]));
  for (
    const header of [
      { crc: 1 },
      { baseOffset: 5 },
      { lastOffsetDelta: 0 },
      { count: 3, lastOffsetDelta: 2 },
      { maxTimestamp: -1 },
      { baseSequence: 0, producerEpoch: 0 },
      { attributes: ATTRIBUTE.control },
      { attributes: ATTRIBUTE.appendTime },
    ]
  ) {
    await check(describeFields(header), encodeBatch([{}, {}], header));
  }
  for (const size of session.round === 0 ? [1_048_500, 1_100_000] : []) {
    await check(`${size} bytes`, encodeBatch([{ value: "x".repeat(size) }]));
  }
  for (
    const rest of [
      { acks: 2 },
      { transactionalId: "" },
      { acks: 1, timeoutMs: 0 },
    ]
  ) await check(describeFields(rest), records, rest);
  await session.check(
    "Produce",
    "unknown partition",
    produceRequest("$t", { index: 9, records }),
  );
  await session.check(
    "Produce",
    "unknown topic",
    produceRequest("$no", { records }),
  );
  await session.check("Metadata", "after a failed Produce", {
    topics: { name: "$t" },
  });
  for (const index of [0, 9]) {
    await session.check(
      "Produce",
      `acks=0, partition ${index}`,
      produceRequest("$t", { index, records }, { acks: 0 }),
    );
  }
}

async function topicPolicies(session: Session): Promise<void> {
  await session.createTopic("$t", 1, {
    "cleanup.policy": "compact",
    "message.timestamp.type": "LogAppendTime",
    "max.message.bytes": "500",
  });
  const batches = {
    "append time": [{ key: "k" }],
    "no key in a compacted topic": [{ key: "k" }, {}],
    "above max.message.bytes": [{ key: "k".repeat(600) }],
  };
  for (const [name, records] of Object.entries(batches)) {
    await session.check(
      "Produce",
      name,
      produceRequest("$t", { records: encodeBatch(records) }),
    );
  }
  await checkFetch(session, "append time", {});
  await checkDeletion(session, "compacted topic", "$t", {});
  await session.createTopic("$times");
  for (const time of [-1, 0, -5000, -62135596800000]) {
    await session.check(
      "Produce",
      `time ${time}`,
      produceRequest("$times", { records: batchAt(time) }),
    );
  }
  await session.check("Fetch", "times before 1970", fetchRequest("$times", {}));
}

async function idempotence(session: Session): Promise<void> {
  await session.createTopic("$t", 2);
  const { producerId } = await session.check("InitProducerId", "idempotent", {
    transactionalId: null,
  });
  const check = (name: string, index: number, header: Message) =>
    session.check(
      "Produce",
      name,
      produceRequest("$t", {
        index,
        records: encodeBatch([{}], {
          producerId,
          producerEpoch: 0,
          baseSequence: 0,
          ...header,
        }),
      }),
    );
  await check("first sequence", 0, {});
  await check("retry of the last batch", 0, {});
  await check("sequence gap", 0, { baseSequence: 2 });
  for (const baseSequence of [1, 2, 3, 4, 5]) {
    await check(`sequence ${baseSequence}`, 0, { baseSequence });
  }
  await check("retry of the fifth last batch", 0, { baseSequence: 1 });
  await check("retry of the sixth last batch", 0, {});
  await check("new epoch with a gap", 0, { producerEpoch: 1, baseSequence: 3 });
  await check("new epoch", 0, { producerEpoch: 1 });
  await check("old epoch", 0, { baseSequence: 6 });
  await check("negative sequence", 0, { producerEpoch: 1, baseSequence: -1 });
  await session.check("DescribeProducers", "idempotent", {
    topics: [
      { name: "$t", partitionIndexes: [0, 1, 9] },
      { name: "$no", partitionIndexes: 0 },
    ],
  });

  await check("old epoch in another partition", 1, {});
  await check("producer ID of 2^62", 1, { producerId: 2n ** 62n });
  // proglog's producer IDs contain their time of issue.
  await check("first sequence 7, old producer", 0, {
    producerId: 987654321,
    baseSequence: 7,
  });
  await check("first sequence 7, new producer", 0, {
    producerId: INT64_MAX,
    baseSequence: 7,
  });
}

async function randomRecords(session: Session): Promise<void> {
  await session.createTopic("$t", 2);
  const pickText = () => session.pick(null, "", "a", "é\0", "long ".repeat(90));
  const pickTime = () => session.pick(0, 1, 1000, 1001, 5000, 2 ** 40);
  const pickBatch = () =>
    encodeBatch(
      Array.from({ length: session.pick(1, 2, 5) }, () => ({
        timestamp: pickTime(),
        key: pickText(),
        value: pickText(),
        headers: Array.from(
          { length: session.pick(0, 0, 2) },
          () => [session.pick("", "h"), pickText()] as const,
        ),
      })),
      { attributes: session.pick(0, ATTRIBUTE.gzip) },
    );
  for (let step = 0; step < 30; step++) {
    const name = `random step ${step}`, index = session.pick(0, 0, 0, 1, 1, 9);
    const rest = { isolationLevel: session.pick(0, 1) };
    await session.pick(
      () =>
        session.check(
          "Produce",
          name,
          produceRequest("$t", [
            { index, records: pickBatch() },
            { index: index + 1, records: pickBatch() },
          ]),
        ),
      () =>
        checkFetch(session, name, {
          partition: index,
          fetchOffset: session.pick(0, 1, 2, 3, 5, 8, 13),
        }, rest),
      () =>
        session.check(
          "ListOffsets",
          name,
          listOffsetsRequest("$t", {
            partitionIndex: index,
            timestamp: session.pick(-1, -2, pickTime(), pickTime()),
          }, rest),
        ),
    )();
  }
}
