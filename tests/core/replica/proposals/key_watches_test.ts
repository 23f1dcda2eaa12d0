import assert from "node:assert/strict";
import { Sections } from "../../../../core/cluster/sections.ts";
import { DEFAULT_LOG_ID as logId } from "../../../../core/ids.ts";
import { encodeCompressedBatch } from "../../../../core/log/compressed_batch.ts";
import { KeyWatches } from "../../../../core/replica/proposals/key_watches.ts";
import { encodeBatch } from "../../../../net/client/records.ts";
import { buildBatch } from "../../../net/protocol/kafka/records/reference.ts";
import { compressBatch } from "../../../support/kafka_compression.ts";

Deno.test("KeyWatches invalidates only the open watches on a key of a compressed batch", () => {
  const [key, value] = [Uint8Array.of(1), new Uint8Array(1_000)];
  const watches = new KeyWatches(new Sections({}).topics);
  const [same, closed, otherKey, otherLog] = [
    { logId, key },
    { logId, key },
    { logId, key: Uint8Array.of(2) },
    { logId: logId + 1, key },
  ].map((watched) => watches.open([watched]));
  closed.close();
  const batch = buildBatch([{
    offset: 0,
    timeMs: 1,
    key: key.toHex(),
    value: value.toHex(),
    headers: [],
  }]);
  const decodedBytes =
    encodeBatch([{ key, value, timestampMs: 1 }]).records.length;
  const records = encodeCompressedBatch(
    compressBatch(batch, "gzip"),
    decodedBytes,
  );
  watches.invalidate(logId, {
    records,
    count: 1,
    expansionBytes: decodedBytes - records.length,
  });
  assert.deepEqual(
    [same, closed, otherKey, otherLog].map(({ isInvalidated }) =>
      isInvalidated
    ),
    [true, false, false, false],
  );
});
