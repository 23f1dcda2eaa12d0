/** Tests the checks that a lookup by key repeats after it has waited. */
import assert from "node:assert/strict";
import { encodeLogCommand } from "../../../../core/cluster/logs/log_commands.ts";
import { Sections } from "../../../../core/cluster/sections.ts";
import { ProglogError } from "../../../../core/errors.ts";
import { encodeRecords } from "../../../../core/log/record/record.ts";
import { RequestPlan } from "../../../../net/service/request_plan.ts";
import { getRecord } from "../../../../net/service/records/get.ts";
import { commandEntry } from "../../../support/committed_entry.ts";
import { LOGS } from "../../../../core/cluster/section_tags.ts";

const key = Uint8Array.of(1);

/** Looks up a key in a log whose search calls `duringSearch` before it returns. */
function lookUp(duringSearch) {
  const sections = new Sections({});
  const execute = (command) =>
    sections.apply(
      commandEntry(1, { section: LOGS, bytes: encodeLogCommand(command) }),
    );
  const change = { labels: new Map([["proglog.compact", "on"]]) };
  execute({ kind: "create", name: "users", createdBy: "", change });
  const id = sections.logs.findId("users");
  const guard = {
    generation: 0,
    authorize() {
      if (this.generation > 0) {
        throw new ProglogError("permission_denied", "denied");
      }
    },
  };
  const findLatest = () => {
    duringSearch({ execute, id, guard });
    const buffer = encodeRecords([{ key, value: key }]);
    return Promise.resolve({
      baseOffset: 7,
      count: 1,
      buffer,
      recordsStart: 0,
    });
  };
  const log = () => ({ id, findLatest, stableOffset: 8, endOffset: 8 });
  const group = {
    guard,
    replica: Object.assign(sections, { logById: log }),
    log,
  };
  group.plan = new RequestPlan(group);
  const call = { peer: {}, signal: new AbortController().signal };
  const request = { log: "users", key, consistency: "local" } as const;
  return getRecord(
    { guard, raftGroup: group } as never,
    call as never,
    request,
  );
}

Deno.test("getRecord() fails if the log is renamed, deleted or forbidden during the search", async () => {
  assert.equal((await lookUp(() => {})).offset, 7);
  await assert.rejects(
    lookUp(({ execute, id }) => execute({ kind: "rename", id, name: "other" })),
    /was renamed/,
  );
  await assert.rejects(
    lookUp(({ execute, id }) => execute({ kind: "delete", id })),
    /was deleted/,
  );
  await assert.rejects(lookUp(({ guard }) => guard.generation++), /denied/);
});
