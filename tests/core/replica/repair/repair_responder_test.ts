/**
 * Tests the encoding of repair messages and the responses to repair requests.
 */
import assert from "node:assert/strict";
import { concatBytes } from "../../../../core/bytes/bytes.ts";
import { getCapacity } from "../../../../core/cluster/tables.ts";
import { logIndex, term } from "../../../../core/ids.ts";
import { COMPACT_ID_BYTES_MAX } from "../../../../core/limits.ts";
import type { RepairResponse } from "../../../../core/replica/repair/messages.ts";
import { RepairResponder } from "../../../../core/replica/repair/repair.ts";
import {
  decodeRepairMessage,
  encodeRepairMessage,
  isRepairMessage,
  type RepairMessage,
  type RepairRequest,
} from "../../../../core/replica/repair/messages.ts";
import { VirtualTime } from "../../../support/virtual_time.ts";
import {
  appendNumberedEntries,
  newLog,
} from "../../log/support/log_fixture.ts";

const REQUEST: RepairRequest = {
  kind: "entry_request",
  group: "0",
  from: "a",
  to: "b",
  id: 7,
  first: logIndex(3),
  last: logIndex(4),
  anchor: { index: logIndex(5), term: term(1) },
};

Deno.test("decodeRepairMessage() round-trips encodeRepairMessage()", () => {
  const messages: RepairMessage[] = [REQUEST, {
    kind: "entry_response",
    group: "0",
    from: "b",
    to: "a",
    id: 7,
    outcome: "entries",
    raw: Uint8Array.of(1, 2, 3),
  }];
  for (const message of messages) {
    const bytes = concatBytes(encodeRepairMessage(message));
    assert.equal(isRepairMessage(bytes), true);
    assert.deepEqual(decodeRepairMessage(bytes), message);
    for (let end = 0; end < 17; end++) {
      const cut = bytes.subarray(0, end);
      assert.throws(() => decodeRepairMessage(cut), { code: "corrupt" });
    }
  }
});

Deno.test("RepairResponder returns entries only to a peer whose log matches", async () => {
  const { log } = await newLog();
  appendNumberedEntries(log, 6);
  const time = new VirtualTime();
  const responder = new RepairResponder({
    log,
    clock: time,
    getShareableBase: () => undefined,
  });
  const outcomeOf = (change: Partial<RepairRequest>) =>
    (responder.respond({ ...REQUEST, ...change }) as RepairResponse).outcome;
  const anchor = (index: number, inTerm: number) => ({
    anchor: { index: logIndex(index), term: term(inTerm) },
  });
  assert.equal(outcomeOf({}), "entries");
  assert.equal(outcomeOf(anchor(5, 2)), "diverged");
  assert.equal(outcomeOf(anchor(9, 1)), "diverged");
  assert.equal(outcomeOf(anchor(3, 1)), "diverged");
  assert.equal(outcomeOf({ last: logIndex(9) }), "not_available");
  assert.equal(outcomeOf({ first: logIndex(5) }), "not_available");
});

Deno.test("RepairResponder limits the number of responses per second", async () => {
  const { log } = await newLog();
  appendNumberedEntries(log, 6);
  const time = new VirtualTime();
  const responder = new RepairResponder({
    log,
    clock: time,
    getShareableBase: () => undefined,
  });
  const isServed = () => responder.admit();
  const served = Array.from({ length: 100 }, isServed).filter(Boolean);
  assert.equal(served.length, 16);
  await time.run(1_000);
  assert.equal(isServed(), true);
});

Deno.test("RepairResponder sends a base snapshot with a full table of transactional IDs", async () => {
  const { log } = await newLog();
  const sections = new Uint8Array(getCapacity(COMPACT_ID_BYTES_MAX));
  const responder = new RepairResponder({
    log,
    clock: new VirtualTime(),
    getShareableBase: () => ({
      reason: "trimmed",
      lastIncluded: REQUEST.anchor,
      configurations: [],
      sections,
    }),
  });
  const { raw } = responder.respond(REQUEST) as RepairResponse;
  assert.ok(raw.length > sections.length);
});
