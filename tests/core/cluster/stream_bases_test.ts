/** Tests the layout and the limit of the section with the bases of streams. */
import assert from "node:assert/strict";
import { ByteWriter } from "../../../core/bytes/byte_codec.ts";
import {
  encodeBaseCommand,
  StreamBases,
} from "../../../core/cluster/streams/stream_bases.ts";

const LOGS = { get: () => ({ startOffset: 1, nextOffset: 9 }) };

function save(logId: number, startOffset: number, state = Uint8Array.of(7)) {
  return encodeBaseCommand({ kind: "save", logId, startOffset, state }).bytes;
}

Deno.test("StreamBases keeps its layout, and the latest base of a stream that needs one", () => {
  const release = encodeBaseCommand({ kind: "release", logId: 3 });
  assert.deepEqual([release.section, ...release.bytes], [23, 2, 3]);
  assert.deepEqual([...save(3, 5)], [1, 3, 5, 1, 7]);
  const bases = new StreamBases(LOGS);
  for (const bytes of [save(3, 5), save(3, 4), release.bytes]) {
    assert.ok(bases.execute(bytes).ok);
  }
  assert.equal(bases.execute(Uint8Array.of(1, 3)).reason, "corrupt");
  const writer = new ByteWriter();
  Array.from(bases.write(writer));
  const bytes = writer.finish();
  assert.deepEqual([...bytes], [3, 5, 1, 7]);
  const decoded = new StreamBases(LOGS);
  Array.from(decoded.read(bytes));
  assert.deepEqual(
    [...decoded.values()],
    [{
      logId: 3,
      startOffset: 5,
      state: Uint8Array.of(7),
    }],
  );
});

Deno.test("StreamBases stops deltas at 8 MiB, and rejects new bases at 16 MiB", () => {
  const bases = new StreamBases(LOGS);
  const state = new Uint8Array(1024 * 1024);
  for (let logId = 1; logId <= 17; logId++) {
    assert.equal(bases.hasRoom, logId <= 8);
    assert.equal(bases.execute(save(logId, 5, state)).ok, logId <= 16);
  }
  assert.ok(bases.execute(save(1, 6, state)).ok);
  bases.retainLogs((logId) => logId === 1);
  assert.ok(bases.hasRoom);
});
