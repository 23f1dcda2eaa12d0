/**
 * Tests the cursors section, mainly against a reference model based on an event
 * history.
 */
import assert from "node:assert/strict";
import {
  COMMIT_RESULTS,
  type CommitResult,
  Cursors,
} from "../../../../core/cluster/cursors/cursors.ts";
import {
  type CursorCommand,
  encodeCursorCommand,
} from "../../../../core/cluster/cursors/cursor_commands.ts";
import {
  loadSection,
  toSectionBytes,
} from "../../../../core/cluster/section_codec.ts";
import type { LogId } from "../../../../core/ids.ts";
import { CURSORS_PER_CREATOR_MAX } from "../../../../core/limits.ts";
import { committedEntry } from "../../../support/committed_entry.ts";
import { fc } from "../../../support/property.ts";

const ALL_LOGS_EXIST = { nextOffset: () => 0 };

/** A change to a cursor's offset or lease. */
type CursorEvent =
  | { readonly kind: "moved"; readonly offset: number }
  | { readonly kind: "leased"; readonly by: string; readonly epoch: number };

/**
 * A reference model that derives each cursor's state from its full event
 * history.
 */
class History {
  readonly events = new Map<string, CursorEvent[]>();

  offset(key: string): number | undefined {
    const found = this.events.get(key)?.findLast((event) =>
      event.kind === "moved"
    );
    return found?.kind === "moved" ? found.offset : undefined;
  }

  lease(key: string): { by: string; epoch: number } {
    const found = this.events.get(key)?.findLast((event) =>
      event.kind === "leased"
    );
    return found?.kind === "leased" ? found : { by: "", epoch: 0 };
  }

  /** Applies a command and returns the result that `Cursors` must produce. */
  apply(command: CursorCommand, index: number): string {
    if (command.kind === "commit") {
      return command.commits.map((commit) => {
        const key = `${commit.logId}/${commit.name}`;
        const at = this.offset(key);
        if (at === undefined) return "not_found";
        const { by, epoch } = this.lease(key);
        if (commit.epoch !== epoch && (by !== "" || commit.epoch > 0)) {
          return "fenced";
        }
        const offset = Math.max(at, commit.offset);
        this.events.get(key)?.push({ kind: "moved", offset });
        return "done";
      }).join();
    }
    const key = `${command.logId}/${command.name}`;
    const events = this.events.get(key);
    const { epoch } = this.lease(key);
    if (command.kind === "put") {
      if (events === undefined) {
        this.events.set(key, [{ kind: "moved", offset: command.offset }]);
      }
      return "ok";
    }
    if (events === undefined) return "not_found";
    switch (command.kind) {
      case "delete":
        this.events.delete(key);
        return "ok";
      case "reset":
        events.push({ kind: "moved", offset: command.offset });
        events.push({ kind: "leased", by: "", epoch: index });
        return "ok";
      case "acquire":
        if (command.expectedEpoch !== epoch) return "fenced";
        events.push({ kind: "leased", by: command.holder, epoch: index });
        return "ok";
      case "release":
        if (command.epoch !== epoch) return "fenced";
        events.push({ kind: "leased", by: "", epoch });
        return "ok";
    }
  }
}

const NAMES = ["a", "b/c"];

/**
 * A random operation. Its epoch is relative to the latest one, because a random
 * number would rarely be a valid epoch.
 */
const operation = fc.record({
  kind: fc.constantFrom<CursorCommand["kind"]>(
    "put",
    "commit",
    "commit",
    "commit",
    "reset",
    "delete",
    "acquire",
    "acquire",
    "release",
  ),
  logId: fc.constantFrom(1, 1, 1, 2).map((id) => id as LogId),
  name: fc.constantFrom(...NAMES),
  offset: fc.nat(50),
  epochsAgo: fc.integer({ min: 0, max: 2 }),
  holder: fc.constantFrom("ann", "bob"),
});

type Operation = typeof operation extends fc.Arbitrary<infer T> ? T : never;

function toCommand(operation: Operation, epochs: number[]): CursorCommand {
  const { kind, logId, name, offset, epochsAgo, holder } = operation;
  const epoch = epochs.at(-1 - epochsAgo) ?? 0;
  const ref = { logId, name };
  switch (kind) {
    case "put":
      return { kind, ...ref, offset, holdBytesMax: undefined };
    case "commit":
      return { kind, commits: [{ ...ref, epoch, offset }] };
    case "reset":
      return { kind, ...ref, offset };
    case "delete":
      return { kind, ...ref };
    case "acquire":
      return { kind, ...ref, holder, leaseMs: 1_000, expectedEpoch: epoch };
    case "release":
      return { kind, ...ref, epoch };
  }
}

function execute(
  cursors: Cursors,
  command: CursorCommand,
  index: number,
): string {
  const entry = committedEntry(index);
  const result = cursors.execute(encodeCursorCommand(command), entry);
  if (!result.ok) return result.reason;
  if (command.kind !== "commit") return "ok";
  return [...result.response].map((byte): CommitResult | undefined =>
    COMMIT_RESULTS[byte]
  ).join();
}

Deno.test("Cursors matches the reference model and round-trips through encode()", async () => {
  const seen = new Map<string, number>();
  await fc.assert(
    fc.property(
      fc.array(operation, { minLength: 40, maxLength: 60 }),
      (operations) => {
        let cursors = new Cursors(ALL_LOGS_EXIST);
        const history = new History();
        /**
         * The past epochs of each cursor. An epoch of another cursor is never
         * valid.
         */
        const epochs = new Map<string, number[]>();
        for (const [n, operation] of operations.entries()) {
          const key = `${operation.logId}/${operation.name}`;
          const known = epochs.get(key) ?? [0];
          const command = toCommand(operation, known);
          const expected = history.apply(command, n + 1);
          assert.equal(execute(cursors, command, n + 1), expected);
          seen.set(`${command.kind} ${expected}`, 1);
          epochs.set(key, [...known, history.lease(key).epoch]);
          const state = cursors.get(operation);
          assert.equal(state?.offset, history.offset(key));
          assert.equal(state?.holder ?? "", history.lease(key).by);
          const copy = new Cursors(ALL_LOGS_EXIST);
          loadSection(copy, toSectionBytes(cursors));
          assert.deepEqual(toSectionBytes(copy), toSectionBytes(cursors));
          cursors = copy;
        }
      },
    ),
    { numRuns: 200 },
  );
  // Check that the generated operations also covered the rejections.
  for (const kind of ["commit", "acquire", "release"]) {
    assert.ok(seen.has(`${kind} fenced`), `${kind} was never fenced`);
    assert.ok(seen.has(`${kind} not_found`));
  }
});

Deno.test("a recreated cursor rejects commits with an epoch of the deleted cursor", () => {
  const cursors = new Cursors(ALL_LOGS_EXIST);
  const ref = { logId: 1 as LogId, name: "a" };
  let index = 0;
  const run = (command: CursorCommand) => execute(cursors, command, ++index);
  run({ kind: "put", ...ref, offset: 0, holdBytesMax: 5 });
  const lease = { holder: "ann", leaseMs: 9, expectedEpoch: 0 };
  run({ kind: "acquire", ...ref, ...lease });
  run({ kind: "delete", ...ref });
  run({ kind: "put", ...ref, offset: 0, holdBytesMax: 5 });
  run({ kind: "acquire", ...ref, ...lease });
  const commits = [{ ...ref, epoch: 2, offset: 40 }];
  assert.equal(run({ kind: "commit", commits }), "fenced");
  assert.equal(cursors.get(ref)?.offset, 0);
});

Deno.test("deleting a log deletes only its own cursors", () => {
  const cursors = new Cursors(ALL_LOGS_EXIST);
  const put = (logId: number) => {
    const ref = { logId: logId as LogId, name: "a" };
    const command = { ...ref, offset: 0, holdBytesMax: undefined };
    execute(cursors, { kind: "put", ...command }, logId);
  };
  const logs = () => [...cursors.values()].map(({ logId }) => Number(logId));
  [1, 2, 3].forEach(put);
  cursors.deleteByLogs(new Set([2 as LogId]));
  assert.deepEqual(logs(), [1, 3]);
});

Deno.test("Cursors rejects a truncated state or command", () => {
  const cursors = new Cursors(ALL_LOGS_EXIST);
  const ref = { logId: 1 as LogId, name: "a" };
  execute(cursors, { kind: "put", ...ref, offset: 7, holdBytesMax: 9 }, 1);
  const state = toSectionBytes(cursors);
  for (let end = 1; end < state.length; end++) {
    assert.throws(
      () => loadSection(new Cursors(ALL_LOGS_EXIST), state.subarray(0, end)),
      {
        code: "corrupt",
      },
    );
  }
  const lease = { holder: "ann", leaseMs: 9, expectedEpoch: 0 };
  const command = encodeCursorCommand({ kind: "acquire", ...ref, ...lease });
  for (let end = 0; end < command.length; end++) {
    const entry = committedEntry(2);
    const result = cursors.execute(command.subarray(0, end), entry);
    assert.equal(result.ok, false);
  }
  assert.deepEqual(toSectionBytes(cursors), state);
});

Deno.test("a cursor is not created if its log has been deleted", () => {
  const cursors = new Cursors({ nextOffset: () => undefined });
  const put = { logId: 2 as LogId, name: "late", offset: 0 };
  const bytes = encodeCursorCommand({
    kind: "put",
    ...put,
    holdBytesMax: undefined,
  });
  const result = cursors.execute(bytes, committedEntry(1));
  assert.ok(!result.ok && result.reason === "not_found");
  assert.equal(cursors.size, 0);
});

Deno.test("the cursor quota applies per log and creator", () => {
  const cursors = new Cursors(ALL_LOGS_EXIST);
  let index = 0;
  const put = (logId: number, createdBy: string, name = `c${index}`) =>
    execute(cursors, {
      kind: "put",
      logId: logId as LogId,
      name,
      offset: 0,
      holdBytesMax: undefined,
      createdBy,
    }, ++index);
  for (let n = 0; n < CURSORS_PER_CREATOR_MAX; n++) put(1, "ann", `a${n}`);
  assert.equal(put(1, "ann"), "too_large");
  assert.equal(put(1, "ann", "a0"), "ok", "the cursor already exists");
  assert.equal(put(1, "bob"), "ok");
  assert.equal(put(2, "ann"), "ok");
  const restored = new Cursors(ALL_LOGS_EXIST);
  loadSection(restored, toSectionBytes(cursors));
  assert.deepEqual(toSectionBytes(restored), toSectionBytes(cursors));
  const ref = { logId: 1 as LogId, name: "a0" };
  for (const section of [cursors, restored]) {
    const fields = { ...ref, name: "new", offset: 0, holdBytesMax: undefined };
    const extraPut = { kind: "put", ...fields, createdBy: "ann" } as const;
    assert.equal(execute(section, extraPut, 99_999), "too_large");
    assert.equal(execute(section, { kind: "delete", ...ref }, 99_999), "ok");
    assert.equal(execute(section, extraPut, 99_999), "ok");
  }
});
