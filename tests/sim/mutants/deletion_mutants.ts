/**
 * Mutants that delete records although no request or retention limit allows it.
 */
import type { Mutant, SeedKiller, TestKiller } from "./mutant.ts";

const RETENTION = "core/replica/retention/retention.ts";
const RECLAIMER = "core/replica/retention/segment_reclaimer.ts";

const REPLICA: SeedKiller = {
  kind: "seeds",
  simulator: "replica",
  seedsMax: 300,
};
const LOCAL_DELETIONS: SeedKiller = {
  ...REPLICA,
  seedsMax: 100,
  dataLoss: "deleted_locally",
};

function test(name: string): TestKiller {
  return { kind: "test", file: `tests/core/replica/${name}_test.ts` };
}

export const DELETION_MUTANTS: readonly Mutant[] = [
  {
    name: "leader_commits_its_own_gap_as_a_trim",
    edits: [{
      file: RETENTION,
      find: "    const excessBytes = sizeBytes - bytesMax;",
      replace: `    if (this.#parts.missing.mayExist) return true;
    const excessBytes = sizeBytes - bytesMax;`,
    }, {
      file: RETENTION,
      find: "    const limits = effectiveLimits(log, this.#limits);",
      replace: `    const { gap } = this.#parts.missing;
    if (gap?.log === log.name) return offset(gap.endOffset);
    const limits = effectiveLimits(log, this.#limits);`,
    }],
    killers: [LOCAL_DELETIONS, test("health/missing_records")],
  },
  {
    name: "idle_log_ignores_the_end_of_a_hold",
    edits: [{ file: RETENTION, find: "cursors.length > 0 || ", replace: "" }],
    killers: [test("retention/retention")],
  },
  {
    name: "idle_log_ignores_the_end_of_a_transaction",
    edits: [{
      file: RETENTION,
      find: "getStableOffset(id) <= log.startOffset",
      replace: "getStableOffset(id) < 0",
    }],
    killers: [test("packs/transactions")],
  },
  {
    name: "trim_extends_to_the_first_record_on_disk",
    edits: [{
      file: RETENTION,
      find: "      const applied = this.#proposeTrim(proposals, {",
      replace: `    while (before < (log?.nextOffset ?? 0) &&
      this.#parts.missing.includes(logId, before)) before = offset(before + 1);
    const applied = this.#proposeTrim(proposals, {`,
    }],
    killers: [LOCAL_DELETIONS, test("health/missing_records")],
  },
  {
    name: "full_node_drops_segments_by_the_limits_in_its_own_state",
    edits: [{
      file: RECLAIMER,
      find:
        "    const { space, reports: { leader }, manifests } = this.#parts;",
      replace:
        `    const { space, reports: { leader }, manifests, log, options, sections: { logs } } = this.#parts;
    const ageMs = Math.min(...logs.ids().map((id) => logs.get(id)!.retentionMs ?? Infinity));
    if (space.fullError !== undefined && ageMs < Infinity) {
      const expiredMs = options.clock.wallMs() - ageMs;
      return log.segmentStats().find((it) => it.timeMaxMs > expiredMs)?.firstIndex ?? Infinity;
    }`,
    }],
    killers: [REPLICA, test("full_disk_recovery")],
  },
  {
    name: "log_starts_where_the_records_on_disk_do",
    edits: [{
      file: "core/replica/reads/reader.ts",
      find:
        "    return offset(this.#parts.sections.logs.startOffset(logId) ?? 0);",
      replace:
        `    let start = this.#parts.sections.logs.startOffset(logId) ?? 0;
    while (!this.isResetting && start < this.stableOffset(logId) &&
      this.#parts.missing.includes(logId, start)) start += 1;
    return offset(start);`,
    }],
    killers: [REPLICA, test("health/missing_records")],
  },
  {
    name: "retention_trims_after_its_limit_was_removed",
    edits: [{
      file: RETENTION,
      find: "!changedLogs.has(id) && !changedLogs.has(firstId);",
      replace: "changedLogs.size >= 0;",
    }],
    killers: [test("retention/retention")],
  },
  {
    name: "incomplete_leader_treats_missing_entries_as_dead",
    edits: [{
      file: RETENTION,
      find: "reader.isResetting || missing.includes(logId, start)",
      replace: "reader.isResetting",
    }],
    killers: [test("health/missing_records")],
  },
  {
    name: "incomplete_leader_sends_its_snapshot",
    edits: [{
      file: "core/replica/loop/ready_worker.ts",
      find: "return isIncomplete ? undefined : snapshots.current;",
      replace: "return snapshots.current;",
    }],
    killers: [test("health/missing_records")],
  },
  {
    name: "full_follower_trusts_the_base_of_an_incomplete_leader",
    edits: [{
      file: RECLAIMER,
      find: "leader.hasMissingRecords ? 0 : leader.baseIndex + 1;",
      replace: "leader.baseIndex + 1;",
    }],
    killers: [test("health/missing_records")],
  },
];
