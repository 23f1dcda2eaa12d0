/** Tests that a producer has separate sequence numbers in each log. */
import assert from "node:assert/strict";
import type { Accepted } from "../../../core/cluster/proposal.ts";
import { encodeLogCommand } from "../../../core/cluster/logs/log_commands.ts";
import { DEFAULT_LOG_ID } from "../../../core/ids.ts";
import { encodeRecords } from "../../../core/log/record/record.ts";
import { makeLogService } from "../../support/log_service.ts";
import { LOGS } from "../../../core/cluster/section_tags.ts";

Deno.test("the same producer sequence number in two logs is not a duplicate", async () => {
  const service = await makeLogService();
  const create = encodeLogCommand({
    kind: "create",
    name: "other",
    createdBy: "",
    change: {},
  });
  await service.log.execute({ section: LOGS, bytes: create });
  const other = service.log.sections.logs.findId("other");
  assert.ok(other !== undefined);
  const records = encodeRecords([{ value: new Uint8Array(1) }]);
  const request = (sequence: number) => ({
    records,
    count: 1,
    producer: { id: 2n ** 64n - 1n, sequence },
  });
  const { log } = service;
  // The second round retries the same requests, which must return the same
  // offsets.
  for (let round = 0; round < 2; round++) {
    const results: Accepted[] = await Promise.all([
      log.propose(request(1), DEFAULT_LOG_ID),
      log.propose(request(2), DEFAULT_LOG_ID),
      log.propose(request(1), other),
    ]);
    assert.deepEqual(results.map(({ offset }) => offset), [0, 1, 0]);
  }
  assert.equal(log.sections.logs.nextOffset(DEFAULT_LOG_ID), 2);
  assert.equal(log.sections.logs.nextOffset(other), 1);
  // The state must round-trip, as it does through a checkpoint or snapshot.
  const copy = log.sections.createEmpty();
  copy.reset(log.sections.encode());
  assert.deepEqual(copy.encode(), log.sections.encode());
  await log.stop();
});
