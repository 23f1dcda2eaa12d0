/** Tests the outbox, which holds and completes outgoing Raft messages. */
import assert from "node:assert/strict";
import { logIndex, term } from "../../../../core/ids.ts";
import { Log } from "../../../../core/log/log.ts";
import type { Outgoing } from "../../../../core/raft/messages.ts";
import { emptyState } from "../../../../core/cluster/applied_state.ts";
import { Sections } from "../../../../core/cluster/sections.ts";
import { PendingEntries } from "../../../../core/replica/stored/pending_entries.ts";
import { ReplicaLogView } from "../../../../core/replica/stored/log_view.ts";
import { Outbox } from "../../../../core/replica/loop/outbox.ts";
import { MemoryDisk } from "../../../support/memory_disk.ts";
import { SeededRandom } from "../../../sim/world/random.ts";

Deno.test("send() and release() drop appends of an earlier term, but not responses", async () => {
  const { log } = await Log.open({
    disk: new MemoryDisk(),
    directory: "/log",
    random: new SeededRandom(1),
  });
  const state = emptyState();
  const sent: Outgoing[] = [];
  const outbox = new Outbox({
    network: { send: (message) => sent.push(message), sendRepair: () => {} },
    view: new ReplicaLogView(
      log,
      state,
      new PendingEntries(state, new Sections({})),
    ),
    snapshots: { checksum: 0 },
    getSnapshot: () => state,
    getStorageReport: () => ({
      space: "ok",
      baseIndex: state.lastIncluded.index,
      hasMissingRecords: false,
    }),
  });
  const envelope = { from: "a", to: "b", group: "0", term: term(1) };
  const append = {
    ...envelope,
    kind: "append",
    prevIndex: logIndex(0),
    prevTerm: term(0),
    commitIndex: logIndex(0),
    range: undefined,
    way: "in_order",
  } as const;
  const response = {
    ...envelope,
    kind: "append_accepted",
    matchIndex: logIndex(1),
  } as const;
  outbox.send(append, term(2));
  outbox.hold(1, [append, response]);
  outbox.release(1, term(2));
  assert.deepEqual(sent.map(({ kind }) => kind), ["append_accepted"]);
  await log.close();
});
