/** Tests `verifyCopy` with a model of Kafka as the source, and an agent as the target. */
import assert from "node:assert/strict";
import {
  formatVerdict,
  toVerdictJson,
  verifyCopy,
} from "../../../../../cli/commands/copy/kafka/verify.ts";
import { ProglogError } from "../../../../../core/errors.ts";
import {
  agentOptions,
  withAgent,
} from "../../../../support/agent_in_process.ts";
import {
  CODEC_NAMES,
  compressBatch,
} from "../../../../support/kafka_compression.ts";
import {
  KafkaSource,
  record,
  storedBatch,
} from "../../../../support/kafka_source.ts";

const END = 10;
const COMPACT = {
  "cleanup.policy": "compact",
  "min.compaction.lag.ms": "9000000000000",
};
const numbered = (...omitted) =>
  Array.from({ length: END }, (_, n) => record(n)).filter(({ offset }) =>
    !omitted.includes(offset)
  );
const change = (fields) => numbered().with(4, { ...record(4), ...fields });
const tombstone = (offset, key) => record(offset, key, null);

/** Returns batches of `size` records. An empty one at the end covers offset `END - 1`. */
function toBatches(records, size = 3) {
  const batches = [];
  for (let n = 0; n < records.length; n += size) {
    batches.push(storedBatch(records.slice(n, n + size)));
  }
  if (records.at(-1)?.offset >= END - 1) return batches;
  return [
    ...batches,
    storedBatch([], { baseOffset: END - 1, lastOffset: END - 1 }),
  ];
}

/** Creates a topic on both sides, with different batch boundaries by default. */
async function setUp(target, name, options) {
  const { configs = {}, end = END, targetEnd = end } = options;
  const source = new KafkaSource();
  const [log] = source.add(
    name,
    options.sourceBatches ?? toBatches(options.source),
  );
  log.startOffset = options.sourceStart ?? 0;
  const { id } = await target.topics.create(name, { configs });
  const batches = options.targetBatches ?? toBatches(options.target, 4);
  await target.importBatches({
    log: name,
    expectLogId: id,
    fromOffset: 0,
    nextOffset: targetEnd,
    batches,
  });
  if (options.targetStart) {
    await target.trim({ log: name, before: options.targetStart });
  }
  const verify = (
    { previous, signal = new AbortController().signal, ...topic } = {},
  ) =>
    verifyCopy({ source, target, signal }, [{
      name,
      nextOffsets: [end],
      ...topic,
    }], { previous });
  return { source, log, verify };
}

const history = [
  record(0, "a"),
  record(1, "b"),
  record(2, "a"),
  record(3, "c"),
  tombstone(5, "b"),
  record(8, "a"),
];
const without = (...offsets) =>
  history.filter(({ offset }) => !offsets.includes(offset));
const young = numbered().map((r) => ({
  ...r,
  timeMs: r.offset < 2 ? r.timeMs : Date.now(),
}));
const HOUR = { "retention.ms": "3600000" };

/** Each case has the counts of equal and removed records, or the first difference. */
const CASES = {
  "equal records": { source: numbered(), target: numbered(), equal: [10, 0] },
  "equal gaps": {
    source: numbered(0, 4, 9),
    target: numbered(0, 4, 9),
    equal: [7, 0],
  },
  ...Object.fromEntries(
    Object.entries({
      "another value": [{}, { value: "77" }],
      "another key": [{}, { key: "77" }],
      "another timestamp": [{}, { timeMs: 1_000_004 + 2 ** 32 }],
      "no timestamp for 0": [{ timeMs: 0 }, { timeMs: -1 }],
      "an empty value for null": [{ value: null }, { value: "" }],
      "an empty key for null": [{ key: null }, { key: "" }],
      "a missing header": [{ headers: [["61", "62"]] }, {}],
      "an empty header for null": [
        { headers: [["61", null]] },
        { headers: [["61", ""]] },
      ],
      "headers in another order": [
        { headers: [["61", ""], ["62", ""]] },
        { headers: [["62", ""], ["61", ""]] },
      ],
    }).map((
      [name, [source, target]],
    ) => [name, {
      source: change(source),
      target: change(target),
      differs: [4, /not equal/],
    }]),
  ),
  "missing records": {
    source: numbered(),
    target: numbered(3, 7),
    differs: [3, /only the source/],
  },
  "a missing last record": {
    source: numbered(),
    target: numbered(9),
    differs: [9, /only the source/],
  },
  "an extra record": {
    source: numbered(0),
    target: numbered(),
    differs: [0, /only the target/],
  },
  "a shifted record": {
    source: [record(2, "a")],
    target: [{ ...record(2, "a"), offset: 3 }],
    differs: [2, /only the source/],
  },
  "a shorter target": {
    source: numbered(),
    target: numbered(),
    targetEnd: 8,
    differs: [8, /target ends/],
  },
  "a truncated source": {
    sourceBatches: [storedBatch(numbered(8, 9))],
    target: numbered(),
    differs: [8, /source ends/],
  },
  "records beyond the range": {
    source: numbered(),
    target: change({ key: "" }),
    end: 4,
    targetEnd: END,
    equal: [4, 0],
  },
  "retention on the source": {
    source: numbered(),
    sourceStart: 4,
    target: numbered(),
    equal: [6, 0],
  },
  "retention that passed the target": {
    source: numbered(),
    sourceStart: 7,
    target: numbered(),
    end: 5,
    equal: [0, 0],
  },
  "retention on the target": {
    source: young,
    target: young,
    targetStart: 2,
    configs: HOUR,
    equal: [8, 2],
  },
  "a trim of young records": {
    source: young,
    target: young,
    targetStart: 4,
    configs: HOUR,
    differs: [2, /only the source/],
  },
  "a trim without retention": {
    source: young,
    target: young,
    targetStart: 2,
    differs: [0, /only the source/],
  },
  "a superseded record without compaction": {
    source: history,
    target: without(0),
    differs: [0, /only the source/],
  },
  ...Object.fromEntries(
    Object.entries({
      "compaction of the source": {
        source: without(0, 1, 2),
        target: history,
        equal: [3, 3],
      },
      "compaction of the target": {
        source: history,
        target: without(0, 1, 2),
        equal: [3, 3],
      },
      "compaction of both": {
        source: without(0),
        target: without(1, 2),
        equal: [3, 3],
      },
      "compaction by a record that is not copied yet": {
        source: [...without(3), record(12, "c")],
        target: history,
        equal: [5, 1],
      },
      "an expired tombstone on the source": {
        source: without(1, 5),
        target: history,
        equal: [4, 2],
      },
      "an expired tombstone on the target": {
        source: history,
        target: without(1, 5),
        equal: [4, 2],
      },
      "the loss of a key's last record": {
        source: history,
        target: without(0, 3, 8),
        differs: [3, /only the source/],
      },
      "the loss of a tombstone": {
        source: history,
        target: without(5),
        differs: [5, /only the source/],
      },
      "a key that the source has deleted": {
        source: without(1, 5),
        target: without(5),
        differs: [1, /only the target/],
      },
      "a loss before a changed record": {
        source: history,
        target: [...without(3, 8), record(8, "a", "x")],
        differs: [3, /only the source/],
      },
    }).map(([name, row]) => [name, { ...row, configs: COMPACT }]),
  ),
};

Deno.test("verifyCopy()", async (t) => {
  const directory = await Deno.makeTempDir();
  const options = agentOptions(directory, { kind: "insecure" });
  await withAgent(options, async ({ client }) => {
    const target = client();
    for (const [n, [title, row]] of Object.entries(CASES).entries()) {
      await t.step(`${row.equal ? "accepts" : "finds"} ${title}`, async () => {
        const [result] = await (await setUp(target, `t${n}`, row)).verify();
        if (row.equal) {
          assert.ifError(result.error);
          assert.deepEqual(
            [result.sourceCount, result.removedCount],
            row.equal,
          );
          assert.equal(result.targetCount, result.sourceCount);
          assert.equal(result.targetChecksum, result.sourceChecksum);
        } else {
          assert.equal(result.error?.code, "conflict");
          assert.match(
            result.error.message,
            new RegExp(
              `^Partition 0 of topic t${n} differs at offset ${
                row.differs[0]
              }: `,
            ),
          );
          assert.match(result.error.message, row.differs[1]);
        }
      });
    }

    await t.step("compares compressed batches and append times", async () => {
      const stamped = (maxTimeMs) => [
        ...CODEC_NAMES.map((codec, n) =>
          compressBatch(storedBatch([record(n, "k", "x".repeat(9000))]), codec)
        ),
        storedBatch([record(7)], { attributes: 8, maxTimeMs: 5_000 }),
        storedBatch([record(8), record(9)], { attributes: 8, maxTimeMs }),
      ];
      const batches = {
        sourceBatches: stamped(6_000),
        targetBatches: stamped(6_000),
      };
      const { log, verify } = await setUp(target, "stamped", batches);
      assert.ifError((await verify())[0].error);
      log.batches = stamped(6_001);
      assert.match((await verify())[0].error.message, /at offset 8/);
    });

    await t.step(
      "reads only new offsets, and accumulates the totals",
      async () => {
        const { source, verify } = await setUp(
          target,
          "follow",
          CASES["equal records"],
        );
        const whole = await verify();
        const previous = await verify({ nextOffsets: [5] });
        assert.notEqual(previous[0].sourceChecksum, whole[0].sourceChecksum);
        source.fetches.length = 0;
        assert.deepEqual(await verify({ previous }), whole);
        assert.deepEqual(await verify({ previous: whole }), whole);
        const offsets = source.fetches.map((f) =>
          f.topics[0].partitions[0].fetchOffset
        );
        assert.deepEqual(offsets, [5]);
        assert.equal((await verify({ fromOffsets: [8] }))[0].sourceCount, 2);
        assert.equal(
          formatVerdict(whole),
          "Verified 10 records: 1 of 1 partitions are equal",
        );
        assert.equal(toVerdictJson(whole)[0].target_count, 10);
      },
    );

    await t.step(
      "continues after retention has overtaken its read",
      async () => {
        const { source, log, verify } = await setUp(
          target,
          "race",
          CASES["equal records"],
        );
        source.onFetch = () => void (log.startOffset = 6);
        const [{ error, sourceCount }] = await verify();
        assert.deepEqual([error, sourceCount], [undefined, 4]);
      },
    );

    await t.step(
      "accepts a key that both sides delete during its read",
      async () => {
        const { source, log, verify } = await setUp(target, "deleted", {
          source: without(5),
          target: without(1, 5),
          configs: COMPACT,
        });
        source.onFetch = () => {
          if (source.fetches.length > 1) log.batches = toBatches(without(1, 5));
        };
        assert.ifError((await verify())[0].error);
      },
    );

    await t.step(
      "starts no attempt after one that has waited long without progress",
      async () => {
        const options = CASES["equal records"];
        const { source, verify } = await setUp(target, "frozen", options);
        let attemptCount = 0;
        const { now } = performance;
        // The agent shares this clock, which must never go back, so it stays replaced.
        performance.now = () => now.call(performance) + attemptCount * 30_000;
        source.fetchMetadata = () => {
          attemptCount++;
          return Promise.reject(new ProglogError("unavailable", "no response"));
        };
        const [row] = await verify();
        assert.equal(row.error.code, "unavailable");
        assert.equal(attemptCount, 2);
      },
    );

    await t.step(
      "never calls a partition equal that it has not read",
      async () => {
        const { source, log, verify } = await setUp(
          target,
          "denied",
          CASES["equal records"],
        );
        log.errorCode = 29;
        const previous = await verify();
        assert.equal(previous[0].error.code, "permission_denied");
        log.errorCode = 0;
        assert.ifError((await verify({ previous }))[0].error);
        const aborter = new AbortController();
        source.onFetch = () => aborter.abort();
        await assert.rejects(verify({ signal: aborter.signal }));
      },
    );
  }).finally(() => Deno.remove(directory, { recursive: true }));
});
