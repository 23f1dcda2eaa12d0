/** Tests the deadline of the commands of background tasks. */
import assert from "node:assert/strict";
import type { CommandResult } from "../../../../core/cluster/replicated_state.ts";
import { encodeStorageCommand } from "../../../../core/cluster/storage/storage_state.ts";
import { logIndex, term } from "../../../../core/ids.ts";
import { TaskCommands } from "../../../../core/replica/proposals/task_commands.ts";
import type { Leadership } from "../../../../core/replica/types.ts";
import { VirtualTime } from "../../../support/virtual_time.ts";

const COMMAND = encodeStorageCommand({ kind: "erase" });
const OK: CommandResult = { ok: true, response: new Uint8Array() };
/** The deadline with the default election timeout. */
const DEADLINE_MS = 10_000;

/** Returns a leader with 1,000 uncommitted entries, whose commands do not complete. */
function createLeader() {
  const time = new VirtualTime();
  const results: PromiseWithResolvers<CommandResult>[] = [];
  const leadership: Leadership = {
    role: "leader",
    leaderId: "a",
    term: term(2),
  };
  const pendingEntries = {
    applied: { index: logIndex(0), term: term(2) },
    lastIndex: logIndex(1_000),
  };
  const commands = new TaskCommands({
    options: {
      scheduler: time,
      watcher: { event: () => {}, failed: () => {} },
    },
    proposals: {
      nextEntry: undefined,
      execute: () => {
        results.push(Promise.withResolvers());
        return results.at(-1)!.promise;
      },
    },
    pendingEntries,
    leadership,
  });
  const applyTo = (index: number): void => {
    pendingEntries.applied.index = logIndex(index);
  };
  return { time, commands, results, leadership, applyTo };
}

type Leader = ReturnType<typeof createLeader>;

const ENDINGS: Record<string, (leader: Leader) => unknown> = {
  "its result arrives": ({ results }) => results[0]!.resolve(OK),
  "the term changes": ({ leadership }) => leadership.term = term(3),
  "the whole log is applied": ({ applyTo }) => applyTo(1_000),
};

for (const [ending, end] of Object.entries(ENDINGS)) {
  Deno.test(`TaskCommands.execute() rejects other commands after a deadline, until ${ending}`, async () => {
    const leader = createLeader();
    const { time, commands, results } = leader;
    const execute = () => time.settled(commands.execute(COMMAND), DEADLINE_MS);
    await assert.rejects(execute(), {
      code: "unavailable",
      outcome: "unknown",
    });
    await assert.rejects(execute(), { outcome: "not_done" });
    assert.equal(results.length, 1);
    end(leader);
    await time.run(0);
    const next = commands.execute(COMMAND);
    results[1]!.resolve(OK);
    assert.equal(await next, OK);
    assert.equal(time.timerCount, 0);
  });
}

Deno.test("TaskCommands.execute() extends the deadline while entries are applied, up to a limit", async () => {
  const { time, commands, applyTo } = createLeader();
  let hasExpired = false;
  commands.execute(COMMAND).catch(() => hasExpired = true);
  for (let index = 1; !hasExpired && index < 100; index++) {
    applyTo(index);
    await time.run(DEADLINE_MS);
  }
  assert.deepEqual([hasExpired, time.monotonicMs()], [true, 61 * DEADLINE_MS]);
});
