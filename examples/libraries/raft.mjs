// deno-lint-ignore-file no-console
/**
 * Runs the Raft event loop on a single node, which needs no network:
 *
 *   npm install @proglog/client && node raft.mjs
 *
 * `examples/embedded_raft.ts` has three nodes that send each other messages.
 */
import {
  createRandom,
  LOG_START,
  logIndex,
  makeBootstrap,
  Raft,
} from "@proglog/client/raft";

const members = [{ id: "a", name: "a", address: "a" }];
const { hardState, entry: bootstrapEntry } = makeBootstrap(members);
const entries = [bootstrapEntry]; // A real log is stored on disk.
const log = {
  start: LOG_START,
  get lastIndex() {
    return logIndex(entries.length);
  },
  termAt: (index) => index === 0 ? LOG_START.term : entries[index - 1]?.term,
  measure: ({ to }) => ({ to, sizeBytes: 0 }),
};
const raft = Raft.create({
  id: "a",
  group: "example",
  log,
  random: createRandom(),
  hardState,
  nowMs: performance.now(),
  configurations: [
    { index: logIndex(0), configuration: { members: [] } },
    bootstrapEntry,
  ],
});

let appliedIndex = 0;
// Entry 1 is the configuration, and entry 2 starts the leader's term.
while (appliedIndex < 3) {
  raft.tick(performance.now());
  if (entries.length < 3) {
    raft.propose({ value: "hello", sizeBytes: 5 }, performance.now());
  }
  for (let ready = raft.ready(); ready; ready = raft.ready()) {
    entries.push(...ready.persist?.entries ?? []); // A real log syncs here.
    raft.persisted(ready.number, performance.now());
    while (appliedIndex < ready.committedIndex) {
      const { proposal } = entries[appliedIndex++];
      if (proposal) console.log("agreed on", proposal.value);
    }
    raft.applied(ready.committedIndex);
  }
  await new Promise((resolve) => setTimeout(resolve, 10));
}
