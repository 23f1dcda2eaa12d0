/** Tests `CommittedReader` and `listEnds` against a model of a Kafka cluster. */
import assert from "node:assert/strict";
import { ProglogError } from "../../../core/errors.ts";
import { CommittedReader } from "../../../net/kafka_client/committed_reader.ts";
import { listEnds } from "../../../net/kafka_client/list_ends.ts";
import {
  KafkaSource,
  marker,
  record,
  storedBatch,
} from "../../support/kafka_source.ts";
import { parseRecords } from "../protocol/kafka/records/reference.ts";
import { Buffer } from "node:buffer";

const plain = (...offsets) => storedBatch(offsets.map((at) => record(at)));
const inTransaction = (producerId, offset) =>
  storedBatch([record(offset)], { attributes: 0x10, producerId });
const listOffsets = ({ batches }) =>
  batches.flatMap((batch) => parseRecords(Buffer.from(batch)))
    .map(({ offset }) => offset);

/** Returns a topic "t", and a function that fetches partition n from `offsets[n]`. */
function setUp(...batches) {
  const source = new KafkaSource();
  const partitions = source.add("t", ...batches);
  const reader = new CommittedReader(source);
  const fetch = async (offsets, { bytesMax = 1e6, metadata } = {}) =>
    await reader.fetch(
      metadata ?? await source.fetchMetadata(),
      offsets.map((offset, partition) => ({ topic: "t", partition, offset })),
      { waitMs: 500, bytesMax, signal: new AbortController().signal },
    );
  return { source, partitions, fetch };
}

Deno.test("CommittedReader returns the committed records from any offset, with any limit", async () => {
  const { partitions: [log], fetch } = setUp([
    inTransaction(1, 0),
    inTransaction(2, 1),
    storedBatch([record(2)], { producerId: 1 }),
    inTransaction(1, 3),
    marker(4, 2, "commit"),
    marker(5, 1, "abort"),
    inTransaction(1, 6),
    inTransaction(2, 7),
    marker(8, 1, "commit"),
    inTransaction(1, 9),
    marker(10, 2, "abort"),
    marker(11, 1, "abort"),
    // Compaction has left holes, a gap between batches, and an empty batch.
    storedBatch([record(13), record(15)], { baseOffset: 12, lastOffset: 17 }),
    storedBatch([], { baseOffset: 20, lastOffset: 22 }),
    inTransaction(3, 23),
    plain(24),
  ]);
  log.openOffset = 23;
  log.aborted = [[1n, 9, 11], [1n, 0, 5], [2n, 7, 10]].map((
    [producerId, firstOffset, lastOffset],
  ) => ({ producerId, firstOffset, lastOffset }));
  for (const bytesMax of [1, 100, 170, 1e6]) {
    for (let from = 0; from < 23; from++) {
      const offsets = [];
      for (let offset = from; offset !== 23;) {
        const [range] = await fetch([offset], { bytesMax });
        assert.equal(range.fromOffset, offset);
        assert.ok(range.nextOffset > offset && range.nextOffset <= 23);
        assert.deepEqual(Object.values(range.ends), [0, 23, 25]);
        assert.ok(range.batches.every((batch) => batch.length > 61));
        offsets.push(...listOffsets(range).filter((at) => at >= offset));
        offset = range.nextOffset;
      }
      assert.deepEqual(offsets, [1, 2, 6, 13, 15].filter((at) => at >= from));
    }
  }
});

Deno.test("CommittedReader serves every partition within one limit, also a large batch", async () => {
  const small = Array.from({ length: 50 }, (_, n) => plain(n));
  const large = [storedBatch([record(0, "k", "x".repeat(5000))])];
  const { source, partitions, fetch } = setUp(small, small, large, small);
  partitions[3].leaderId = 2;
  let offsets = [0, 0, 0, 0];
  for (let round = 0; round < 3; round++) {
    offsets = (await fetch(offsets, { bytesMax: 400 })).map((r) =>
      r.nextOffset
    );
  }
  assert.ok(offsets.every((offset) => offset > 0), `${offsets}`);
  assert.ok(source.fetches.every(({ maxBytes }) => maxBytes === 200));
  // Only the first round, which knows of no backlog, lets the brokers wait.
  const waits = source.fetches.map(({ maxWaitMs }) => maxWaitMs);
  assert.deepEqual(waits, [500, 500, 0, 0, 0, 0]);
});

Deno.test("CommittedReader reports each fault for its partition alone", async () => {
  const damaged = plain(1);
  damaged[damaged.length - 2] ^= 1;
  const oldFormat = plain(1).fill(1, 16, 17);
  const good = [plain(0), plain(1), plain(2)];
  const { source, partitions, fetch } = setUp(
    [plain(0), damaged],
    [plain(0), oldFormat],
    ...Array(6).fill(good),
  );
  partitions[2].startOffset = 2;
  partitions[4].errorCode = 29;
  partitions[5].leaderId = -1;
  partitions[6].leaderId = 2;
  source.onFetch = (_, { brokerId }) => {
    if (brokerId === 2) throw new ProglogError("unavailable", "Broker is down");
  };
  const results = await fetch([1, 1, 1, 4, 1, 1, 1, 1]);
  assert.deepEqual(listOffsets(results.pop()), [1, 2]);
  const expected = [
    ["corrupt", /partition 0 of topic t on the source at offset 1: .*CRC/],
    ["invalid_argument", /partition 1 of topic t .* message formats 0 and 1/],
    ["offset_out_of_range", /partition 2 of topic t .* retention .* before 2/],
    ["conflict", /partition 3 of topic t .* truncated .* ends at 3/],
    ["permission_denied", /partition 4 of topic t/],
    ["unavailable", /partition 5 of topic t/],
    ["unavailable", /down/],
  ];
  expected.forEach(([code, pattern], n) => {
    assert.equal(results[n].code, code);
    assert.match(results[n].message, pattern);
  });
  // The batches before a bad one arrive.
  assert.deepEqual((await fetch([0, 0])).map(listOffsets), [[0], [0]]);
});

Deno.test("CommittedReader notices a truncation that later writes have covered", async () => {
  const { partitions: [log], fetch } = setUp([plain(0), plain(1)]);
  assert.equal((await fetch([0]))[0].nextOffset, 2);
  log.batches[1] = storedBatch([record(1), record(2)], { epoch: 1 });
  log.epochEnds.set(0, 1);
  const [error] = await fetch([2]);
  assert.equal(error.code, "conflict");
  assert.match(error.message, /at offset 2: it was truncated/);
});

Deno.test("CommittedReader does not take a lagging follower for a truncation", async () => {
  const { source, partitions: [log], fetch } = setUp([plain(0), plain(1)]);
  await fetch([0]);
  log.epochEnds.set(0, 1);
  const send = source.send.bind(source);
  source.send = (api, ...rest) => {
    log.errorCode = api.name === "ListOffsets" ? 6 : 0;
    return send(api, ...rest);
  };
  assert.equal((await fetch([2]))[0].code, "unavailable");
});

Deno.test("CommittedReader fetches by topic ID if the topic has one", async () => {
  const { source, fetch } = setUp([plain(0)]);
  const metadata = await source.fetchMetadata();
  source.add("t", [plain(0), plain(1)]);
  assert.match((await fetch([1], { metadata }))[0].message, /UNKNOWN_TOPIC_ID/);
  source.topics.get("t").id = "";
  assert.deepEqual(listOffsets((await fetch([1]))[0]), [1]);
});

Deno.test("CommittedReader never skips offsets after empty responses", async () => {
  const { partitions: [log], fetch } = setUp([plain(0)]);
  Object.defineProperty(log, "endOffset", { value: 5 });
  for (let round = 1; round < 10; round++) {
    assert.equal((await fetch([1]))[0].nextOffset, 1);
  }
  assert.equal((await fetch([1]))[0].code, "unavailable");
});

Deno.test("CommittedReader sends nothing while a broker throttles it", async () => {
  const { source, fetch } = setUp([plain(0)]);
  const timesMs = [];
  source.onFetch = () => {
    timesMs.push(performance.now());
    if (timesMs.length > 1) return undefined;
    return { errorCode: 0, throttleTimeMs: 30, topics: [] };
  };
  assert.deepEqual(listOffsets((await fetch([0]))[0]), [0]);
  assert.ok(timesMs[1] - timesMs[0] >= 25);
});

Deno.test("listEnds() returns the ends or the error of each partition", async () => {
  const { source, partitions } = setUp([plain(0, 1, 2, 3)], [], []);
  Object.assign(partitions[0], { startOffset: 1, openOffset: 2 });
  partitions[1].errorCode = 6;
  const [first, second, third, unknown] = await listEnds(
    source,
    await source.fetchMetadata(),
    [0, 1, 2, 3].map((partition) => ({ topic: "t", partition })),
  );
  assert.deepEqual(first, { startOffset: 1, stableOffset: 2, endOffset: 4 });
  assert.deepEqual(third, { startOffset: 0, stableOffset: 0, endOffset: 0 });
  assert.deepEqual([second.code, unknown.code], ["unavailable", "unavailable"]);
});

Deno.test("listEnds() takes no append during the call for an open transaction", async () => {
  const { source, partitions: [log] } = setUp([plain(0)]);
  const send = source.send.bind(source);
  source.send = (...args) => {
    log.batches.push(plain(log.batches.length));
    return send(...args);
  };
  const partitions = [{ topic: "t", partition: 0 }];
  const [ends] = await listEnds(
    source,
    await source.fetchMetadata(),
    partitions,
  );
  assert.equal(ends.stableOffset, ends.endOffset);
});

Deno.test("a deposed leader supplies neither records nor ends", async () => {
  const { source, partitions: [log], fetch } = setUp([plain(0)]);
  log.leaderEpoch = 2;
  const metadata = await source.fetchMetadata();
  log.leaderEpoch = 1;
  const [range] = await fetch([0], { metadata });
  const [ends] = await listEnds(source, metadata, [{
    topic: "t",
    partition: 0,
  }]);
  assert.deepEqual([range.code, ends.code], ["unavailable", "unavailable"]);
});

Deno.test("CommittedReader retries UNKNOWN_SERVER_ERROR", async () => {
  const { partitions: [log], fetch } = setUp([plain(0)]);
  log.errorCode = -1;
  assert.equal((await fetch([0]))[0].code, "unavailable");
});

Deno.test("CommittedReader reads from the preferred follower until it lags", async () => {
  const { source, fetch } = setUp([plain(0), plain(1)]);
  const respond = (request, fields) => {
    const partitions = [{
      ...{ partitionIndex: 0, errorCode: 0, records: new Uint8Array(0) },
      ...{
        highWatermark: 2,
        lastStableOffset: 2,
        divergingEpoch: { endOffset: -1 },
      },
      ...fields,
    }];
    const { topicId } = request.topics[0];
    return { errorCode: 0, topics: [{ name: "", topicId, partitions }] };
  };
  source.onFetch = (request) => respond(request, { preferredReadReplica: 7 });
  assert.deepEqual((await fetch([0]))[0].batches, []);
  source.onFetch = () => undefined;
  assert.deepEqual(listOffsets((await fetch([0]))[0]), [0, 1]);
  source.onFetch = (request) => respond(request, { errorCode: 1 });
  assert.equal((await fetch([2]))[0].code, "unavailable");
  await fetch([2]);
  assert.deepEqual(source.fetches.map((it) => it.brokerId), [1, 7, 7, 1]);
});

Deno.test("listEnds() fails only the partition whose offsets exceed 2^53", async () => {
  const { source, partitions: [huge] } = setUp([], [plain(0)]);
  huge.startOffset = 2 ** 54;
  const partitions = [0, 1].map((partition) => ({ topic: "t", partition }));
  const ends = await listEnds(source, await source.fetchMetadata(), partitions);
  assert.match(ends[0].message, /exceed 2\^53/);
  assert.equal(ends[1].endOffset, 1);
});
