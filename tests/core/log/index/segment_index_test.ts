/** Tests the per-log end offsets and sizes that a segment index keeps. */
import assert from "node:assert/strict";
import { byteWindow } from "../../../../core/bytes/bytes.ts";
import type { LogId, LogIndex, Offset, Term } from "../../../../core/ids.ts";
import type { EntryHeader } from "../../../../core/log/entry.ts";
import { NO_RUNS, RunSearch } from "../../../../core/log/index/index_search.ts";
import { LogRuns } from "../../../../core/log/index/segment_index.ts";

function entry(index: number, logId: number, baseOffset: number): EntryHeader {
  return {
    lengthBytes: 100,
    kind: "data",
    codec: "none",
    index: index as LogIndex,
    term: 1 as Term,
    logId: logId as LogId,
    baseOffset: baseOffset as Offset,
    appendTimeMs: 0,
    recordCount: 5,
    isCarried: false,
    metaLengthBytes: 0,
  };
}

function createRuns(...entries: readonly EntryHeader[]): LogRuns {
  const runs = new LogRuns();
  for (const it of entries) runs.addEntry(it, it.index * 100);
  return runs;
}

function search(runs: LogRuns) {
  return new RunSearch((lookup) => lookup({ samples: NO_RUNS, runs }));
}

const ENTRIES = [entry(1, 1, 10), entry(2, 1, 15), entry(3, 2, 0)];

Deno.test("LogRuns tracks end offsets and preserves them when encoded", () => {
  const runs = createRuns(...ENTRIES);
  const expected = [[1, 20], [2, 5]];
  assert.deepEqual([...runs.endOffsets ?? []], expected);
  const window = byteWindow(new Uint8Array(runs.sizeBytes));
  runs.encode(window, 0);
  assert.deepEqual([...LogRuns.decode(window, 0).endOffsets ?? []], expected);
});

Deno.test("LogRuns inherits the end offsets of damaged entries from an older index", () => {
  const rebuilt = createRuns(entry(1, 1, 10));
  rebuilt.inheritEndOffsets(createRuns(...ENTRIES).endOffsets);
  assert.deepEqual([...rebuilt.endOffsets ?? []], [[1, 20], [2, 5]]);
  assert.equal(search(rebuilt).first(2 as LogId), undefined);
  rebuilt.inheritEndOffsets(undefined);
  assert.equal(rebuilt.endOffsets, undefined);
});

Deno.test("LogRuns reports end offsets as unknown after a truncation", () => {
  const runs = createRuns(...ENTRIES);
  runs.truncateFrom(2 as LogIndex);
  assert.equal(runs.endOffsets, undefined);
});

Deno.test("LogRuns keeps each log's size through encoding and truncation", () => {
  const runs = new LogRuns();
  // Start a run at every entry, as SegmentIndex does when it samples one.
  for (const it of ENTRIES) {
    runs.endRun();
    runs.addEntry(it, it.index * 100);
  }
  const logSizes = (source: LogRuns) =>
    [1, 2].map((id) => search(source).getLogBytes(id as LogId));
  assert.deepEqual(logSizes(runs), [200, 100]);
  assert.equal(search(runs).floorBySize(1 as LogId, 150)?.offset, 15);
  const window = byteWindow(new Uint8Array(runs.sizeBytes));
  runs.encode(window, 0);
  assert.deepEqual(logSizes(LogRuns.decode(window, 0)), [200, 100]);
  runs.truncateFrom(2 as LogIndex);
  assert.deepEqual(logSizes(runs), [100, 0]);
});

Deno.test("LogRuns estimates the sizes that a version 4 index lacks", () => {
  const window = byteWindow(new Uint8Array(8 + 2 * 16 + 3 * 20));
  const { view } = window;
  view.setUint32(0, 2);
  view.setUint32(4, 1);
  const logs = [{ id: 1, count: 2, end: 20 }, { id: 2, count: 1, end: 5 }];
  for (const [n, { id, count, end }] of logs.entries()) {
    view.setUint32(8 + n * 16, id);
    view.setUint32(12 + n * 16, count);
    view.setBigUint64(16 + n * 16, BigInt(end));
  }
  const samples = [[10, 1, 100], [15, 3, 400], [0, 2, 300]] as const;
  for (const [n, [offset, index, position]] of samples.entries()) {
    view.setBigUint64(40 + n * 20, BigInt(offset));
    view.setBigUint64(48 + n * 20, BigInt(index));
    view.setUint32(56 + n * 20, position);
  }
  const runs = LogRuns.decode(window, 0, "without_sizes");
  runs.estimateSizes(1_000);
  assert.deepEqual([...runs.endOffsets ?? []], [[1, 20], [2, 5]]);
  assert.equal(search(runs).getLogBytes(1 as LogId), 200 + 600);
  assert.equal(search(runs).getLogBytes(2 as LogId), 100);
  assert.deepEqual(search(runs).first(1 as LogId, { fromIndex: 3 }), {
    offset: 15,
    index: 3,
    position: 400,
    bytesBefore: 200,
  });
});
