/** Tests the notices about followers whose default retention is shorter than the leader's. */
import assert from "node:assert/strict";
import { describeUnfitSuccessors } from "../../../../cli/commands/cluster/successors.ts";
import { listRetentionNotices } from "../../../../cli/commands/monitor/retention_notices.ts";
import { DAY_MS } from "../../../../core/timing/time.ts";
import { openTranscript } from "../../../support/texts.ts";

const assertText = openTranscript(import.meta.url);

const WEEK = { retentionMs: BigInt(7 * DAY_MS), retentionBytes: 0n };

/** Returns the notices for nodes a, b and c with these statuses, of which a leads. */
function list(...statuses: (object | undefined)[]) {
  const nodes = statuses.map((status, n) => (
    { name: "abc"[n], role: n === 0 ? "leader" : "voter", status }
  ));
  return listRetentionNotices({ nodes });
}

Deno.test("listRetentionNotices() names each limit that is lower than the leader's", () => {
  const notices = list(
    WEEK,
    { ...WEEK, retentionMs: BigInt(DAY_MS) },
    { ...WEEK, retentionBytes: 10n ** 9n },
  );
  assert.ok(notices.every(({ isNotice }) => isNotice));
  assert.deepEqual(notices.map((it) => it.observation.split(". ")[0]), [
    "b: its --retention-age is 24 h, while the leader a has 7 d",
    "c: its --retention-bytes is 1.0 GB, while the leader a has no limit",
  ]);
});

Deno.test("listRetentionNotices() ignores equal, higher and unknown limits", () => {
  assert.deepEqual(list(WEEK, WEEK, { ...WEEK, retentionMs: 0n }), []);
  assert.deepEqual(list(WEEK, undefined, {}), []);
  assert.deepEqual(list({}, WEEK), []);
  assert.deepEqual(list(undefined, WEEK), []);
});

Deno.test("describeUnfitSuccessors() warns of a node that would delete records", () => {
  const status = { failedChecks: [], logs: [], retentionMs: 0n };
  const nodes = [
    { name: "a", role: "leader", status },
    { name: "b", role: "voter", status: { ...status, ...WEEK } },
  ];
  assertText(
    "a successor with a shorter retention",
    describeUnfitSuccessors({ nodes }, "a", 0),
  );
});
