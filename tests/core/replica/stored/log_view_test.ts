/** Tests how the log view presents damaged entries and many segments to Raft. */
import assert from "node:assert/strict";
import { emptyState } from "../../../../core/cluster/applied_state.ts";
import { Sections } from "../../../../core/cluster/sections.ts";
import { logIndex, term } from "../../../../core/ids.ts";
import { BLOCKS_PER_READ_MAX } from "../../../../core/limits.ts";
import { SEGMENT_HEADER_BYTES } from "../../../../core/log/segment/segment_header.ts";
import { createInternalEntry } from "../../../../core/replica/stored/entries.ts";
import { PendingEntries } from "../../../../core/replica/stored/pending_entries.ts";
import { ReplicaLogView } from "../../../../core/replica/stored/log_view.ts";
import {
  createNextEntry,
  newLog,
  openLog,
} from "../../log/support/log_fixture.ts";

const CONFIG = { segmentBytesMax: 464 };

Deno.test("termAt() returns undefined if an unreadable sector hides a change of term", async () => {
  const { disk, log } = await newLog(CONFIG);
  for (let n = 1; n <= 10; n++) {
    log.append(createNextEntry(log, [`v${n}`], { term: term(n) }));
  }
  await log.close();
  const [first = ""] = disk.paths().filter((it) => it.endsWith(".segment"));
  disk.remove(first.replace(".segment", ".index"));
  const { log: reopened } = await openLog(disk, CONFIG);
  disk.breakSector(first, SEGMENT_HEADER_BYTES);
  const pendingEntries = new PendingEntries(emptyState(), new Sections({}));
  const view = new ReplicaLogView(reopened, emptyState(), pendingEntries);
  assert.equal(view.termAt(logIndex(2)), undefined);
  assert.equal(view.termAt(logIndex(10)), 10);
  await reopened.close();
});

Deno.test("measure() spans fewer segments than a non-blocking read can fetch", async () => {
  const { log } = await newLog({ segmentBytesMax: 200 });
  const pendingEntries = new PendingEntries(emptyState(), new Sections({}));
  const to = logIndex(BLOCKS_PER_READ_MAX + 50);
  for (let n = 1; n <= to; n++) {
    const entry = createInternalEntry({
      kind: "noop",
      index: logIndex(n),
      term: term(1),
      appendTimeMs: 1,
    });
    log.append(entry);
    pendingEntries.append(entry);
    await log.sync();
  }
  assert.equal(log.segmentStats().length, to);
  const view = new ReplicaLogView(log, emptyState(), pendingEntries);
  const from = logIndex(1);
  const run = view.measure({ from, to, bytesMax: 1_000_000 });
  assert.ok(run.to > from && run.to < BLOCKS_PER_READ_MAX, `${run.to}`);
  const chunks = view.readRaw({ from, to: run.to });
  assert.equal(chunks.flatMap((chunk) => [...chunk]).length, run.sizeBytes);
  await log.close();
});
