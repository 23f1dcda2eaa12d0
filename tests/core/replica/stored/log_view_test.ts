/** Tests how the log view presents damaged entries to Raft. */
import assert from "node:assert/strict";
import { emptyState } from "../../../../core/cluster/applied_state.ts";
import { Sections } from "../../../../core/cluster/sections.ts";
import { logIndex, term } from "../../../../core/ids.ts";
import { SEGMENT_HEADER_BYTES } from "../../../../core/log/segment_header.ts";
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
