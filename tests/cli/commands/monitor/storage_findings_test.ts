/** Tests the findings that depend on time: a late backup and an overdue erasure. */
import assert from "node:assert/strict";
import { checkStorage } from "../../../../cli/commands/monitor/storage_findings.ts";
import { StorageStatusSchema } from "../../../../net/rpc/gen/proglog/v1/storage_pb.ts";
import { create } from "../../../../net/rpc/protobuf.ts";
import { openTranscript } from "../../../support/texts.ts";

const assertText = openTranscript(import.meta.url);

const NOW_MS = 1_000_000;

function findProblems(fields) {
  const storage = create(StorageStatusSchema, {
    settings: { backupIntervalMs: 600_000n },
    ...fields,
  });
  const nodes = [
    { name: "new", status: { storage } },
    { name: "old", status: {} },
    { name: "away", status: undefined },
  ];
  return checkStorage({ nodes } as never, NOW_MS).map(({ problem }) => problem);
}

Deno.test("checkStorage() reports a backup only if it is later than its interval", () => {
  assert.deepEqual(findProblems({ backup: { lagMs: 650_000n } }), []);
  assert.deepEqual(findProblems({ backup: { lagMs: 720_000n } }), [
    "uploads too slowly: the backup is 12 min behind",
  ]);
});

Deno.test("checkStorage() reports an erasure only after its deadline", () => {
  assert.deepEqual(findProblems({ erasureDeadlineMs: 0n }), []);
  assert.deepEqual(findProblems({ erasureDeadlineMs: 1_000_001n }), []);
  assert.deepEqual(findProblems({ erasureDeadlineMs: 970_000n }), [
    "has not erased deleted records, 30 s after the deadline",
  ]);
});

Deno.test("checkStorage() does not take a new leader's time in office for the lag of a failing backup", () => {
  const backup = { lagMs: 1_000n, error: "refused" };
  assert.deepEqual(findProblems({ backup }), [
    "cannot use the archive: refused",
  ]);
  assertText(
    "a failing backup with a known lag",
    findProblems({ backup: { ...backup, restorableToMs: 1n } }),
  );
});
