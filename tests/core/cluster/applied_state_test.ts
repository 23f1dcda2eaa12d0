/** Tests the encoding of base and checkpoint snapshots. */
import assert from "node:assert/strict";
import {
  type AppliedState,
  decodeState,
  emptyState,
  encodeState,
} from "../../../core/cluster/applied_state.ts";
import { isProglogError } from "../../../core/errors.ts";
import { logIndex, term } from "../../../core/ids.ts";

const MEMBER = {
  id: "a",
  name: "a",
  address: "a:8400",
  role: "voter",
} as const;
const STATE: AppliedState = {
  reason: "reset",
  lastIncluded: { index: logIndex(7), term: term(3) },
  configurations: [
    { index: logIndex(1), configuration: { members: [MEMBER] } },
    { index: logIndex(6), configuration: { members: [] } },
  ],
  sections: new Uint8Array([1, 0, 0, 0, 2, 8, 9]),
};

Deno.test("decodeState() round-trips the output of encodeState()", () => {
  for (const reason of ["trimmed", "reset", "checkpoint"] as const) {
    const state = { ...STATE, reason };
    assert.deepEqual(decodeState(encodeState(state), "base"), state);
  }
  assert.deepEqual(decodeState(encodeState(emptyState()), ""), emptyState());
});

Deno.test("decodeState() rejects any damaged byte or truncation and names the file", () => {
  const bytes = encodeState(STATE);
  const assertRejected = (damaged: Uint8Array) =>
    assert.throws(
      () => decodeState(damaged, "/data/base"),
      (error) =>
        isProglogError(error, "corrupt") &&
        error.details["file"] === "/data/base",
    );
  for (let at = 0; at < bytes.length; at++) {
    const damaged = bytes.slice();
    damaged[at] = (damaged[at] ?? 0) ^ 0x10;
    assertRejected(damaged);
    assertRejected(bytes.slice(0, at));
  }
});

Deno.test("decodeState() reports an older or newer format version", () => {
  const bytes = encodeState(STATE);
  for (const [version, pattern] of [[3, /an older/], [5, /a newer/]] as const) {
    bytes[3] = version;
    assert.throws(() => decodeState(bytes, "/data/base"), { message: pattern });
  }
});
