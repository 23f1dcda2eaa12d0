import assert from "node:assert/strict";
import {
  decodeAtomicResult,
  encodeAtomicCommand,
} from "../../../core/cluster/atomic_writes/commands.ts";
import { toSectionBytes } from "../../../core/cluster/section_codec.ts";
import { DEFAULT_LOG_ID as logId } from "../../../core/ids.ts";
import { IDEMPOTENCY_TTL_DEFAULT_MS as ttlMs } from "../../../core/limits.ts";
import { committedEntry } from "../../support/committed_entry.ts";
import { ATOMIC_WRITES } from "../../../core/cluster/section_tags.ts";
import { createSections } from "../../support/sections.ts";

const HOUR_MS = 3_600_000;

/** A replicated state to which a test applies writes with idempotency keys. */
class State {
  readonly sections = createSections();
  nowMs = 1;
  #index = 0;

  /** Applies an entry without records, as a new leader appends it. */
  append(): void {
    const appendTimeMs = this.nowMs;
    this.sections.apply(
      committedEntry(++this.#index, { appendTimeMs }),
    );
  }

  /** Alternates between a leader whose clock is ahead and one whose clock is right. */
  alternateLeaders(aheadMs: number): void {
    for (let election = 0; election < 60; election++) {
      this.nowMs += election % 2 === 0 ? aheadMs : -aheadMs;
      this.append();
      this.write("other");
    }
  }

  /** Applies a write, and returns the kind of its result. */
  write(digest: string, { owner = 0, sequence = 0 } = {}): string {
    const bytes = encodeAtomicCommand({
      kind: "write",
      producerId: 1n,
      sequence,
      checksum: 0,
      appends: [{ position: 0, logId, count: 0, records: new Uint8Array() }],
      commits: [],
      jobs: [],
      idempotencyKey: { logId, digest, targets: 0, owner, ttlMs },
    });
    const command = { section: ATOMIC_WRITES, bytes };
    const entry = committedEntry(++this.#index, {
      command,
      appendTimeMs: this.nowMs,
    });
    return decodeAtomicResult(this.sections.apply(entry).response).kind;
  }
}

Deno.test("IdempotencyKeyTable keeps a key for 24 hours while another subject fills the table", () => {
  const state = new State();
  const { sections } = state;
  assert.equal(state.write("job"), "applied");
  for (let n = 2; n < 100_000; n++) {
    sections.idempotencyKeys.add({
      logId,
      digest: `${n}`,
      targets: 0,
      owner: 1,
      ttlMs,
    }, [n]);
  }
  assert.equal(state.write("last", { owner: 1 }), "applied");
  sections.reset(sections.encode());
  const retry = () => state.write("excess", { owner: 1, sequence: 1 });
  assert.equal(retry(), "key_table_full");
  assert.equal(state.write("last", { owner: 1 }), "duplicate");
  assert.equal(state.write("in the headroom"), "applied");
  for (let hour = 1; hour <= 24; hour++) {
    state.nowMs += HOUR_MS;
    assert.equal(state.write("job"), "duplicate");
  }
  state.nowMs += 1;
  assert.equal(state.write("job"), "applied");
  assert.equal(retry(), "applied");
  assert.equal(sections.idempotencyKeys.usage, 2);
});

Deno.test("IdempotencyKeyTable keeps a key when the clock jumps", () => {
  const state = new State();
  state.write("job");
  state.nowMs += 1_000 * HOUR_MS;
  assert.equal(state.write("job"), "duplicate");
});

Deno.test("IdempotencyKeyTable keeps a key through the elections of a node whose clock is ahead", () => {
  for (const aheadMs of [0.9 * HOUR_MS, 72 * HOUR_MS]) {
    const state = new State();
    state.write("job");
    state.alternateLeaders(aheadMs);
    for (let hour = 1; hour <= 24; hour++) {
      state.nowMs += HOUR_MS;
      assert.equal(state.write("job"), "duplicate");
    }
    state.nowMs += 1;
    assert.equal(state.write("job"), "applied");
  }
});

Deno.test("IdempotencyKeyTable keeps its layout, and drops the keys of logs that a backup omits", () => {
  const { idempotencyKeys } = createSections();
  for (const logId of [7, 8]) {
    idempotencyKeys.add({
      logId,
      digest: `${logId}`,
      targets: 4,
      owner: 5,
      ttlMs: 6,
    }, [9]);
  }
  idempotencyKeys.retainLogs((id) => id === 7);
  assert.equal(
    toSectionBytes(idempotencyKeys).toHex(),
    "010701370000000400000005060109",
  );
});
