/** Mutants of the continuous backup, the sweep and the restore from an archive. */
import type { Mutant, TestKiller } from "./mutant.ts";

const BACKUP: TestKiller = {
  kind: "test",
  file: "tests/core/archive/backup_test.ts",
};
const CLOCK: TestKiller = {
  kind: "test",
  file: "tests/core/archive/clock_test.ts",
};
const INDEPENDENCE: TestKiller = {
  kind: "test",
  file: "tests/core/archive/independence_test.ts",
};
const INSPECTION: TestKiller = {
  kind: "test",
  file: "tests/core/archive/inspection_test.ts",
};
const RESTORE: TestKiller = {
  kind: "test",
  file: "tests/core/archive/restore_test.ts",
};
const SWEEP: TestKiller = {
  kind: "test",
  file: "tests/core/archive/sweep_test.ts",
};
const SWEEP_PLAN: TestKiller = {
  kind: "test",
  file: "tests/core/archive/sweep_plan_test.ts",
};
const RESTORE_PLAN: TestKiller = {
  kind: "test",
  file: "tests/core/archive/restore_plan_test.ts",
};

export const ARCHIVE_MUTANTS: readonly Mutant[] = [
  {
    name: "sweep_deletes_referenced_objects",
    edits: [{
      file: "core/archive/sweep.ts",
      find: "lastManifest >= oldestName;",
      replace: 'lastManifest >= oldestName && key === "";',
    }],
    killers: [SWEEP],
  },
  {
    name: "sweep_keeps_a_restore_point_without_its_manifest",
    edits: [{
      file: "core/archive/sweep.ts",
      find: "point.key >= anchor.key || isComplete(point)",
      replace: 'point.key !== "" || isComplete(point)',
    }],
    killers: [SWEEP],
  },
  {
    name: "sweep_has_no_bound",
    edits: [{
      file: "core/archive/sweep.ts",
      find: "name >= publishedName && getNameTerm(name) >= term",
      replace: "name === publishedName && getNameTerm(name) >= term",
    }],
    killers: [SWEEP],
  },
  {
    name: "sweep_precedes_the_installation_by_a_majority",
    edits: [{
      file: "core/replica/archive/sweeper.ts",
      find: " &&\n      reports.hasMajorityInstalled(anchor.manifestName)",
      replace: "",
    }],
    killers: [SWEEP],
  },
  {
    name: "sweep_ignores_that_the_anchor_lacks_entries",
    edits: [{
      file: "core/archive/sweep.ts",
      find: "if (lastIndex < anchor.validIndex)",
      replace: "if (lastIndex < 0)",
    }],
    killers: [INSPECTION],
  },
  {
    name: "sweep_ignores_that_the_anchor_lacks_its_manifest",
    edits: [{
      file: "core/archive/sweep.ts",
      find: "if (!isComplete(anchor))",
      replace: 'if (anchor.key === "")',
    }],
    killers: [INSPECTION],
  },
  {
    name: "sweep_ignores_that_the_anchor_is_missing",
    edits: [{
      file: "core/archive/sweep.ts",
      find: "key === anchor.key)) fail(anchor.key);",
      replace: 'key !== "")) fail(anchor.key);',
    }],
    killers: [SWEEP_PLAN],
  },
  {
    name: "sweep_stops_at_a_lost_pack",
    edits: [{
      file: "core/archive/survey.ts",
      find: 'checked.defects.filter(({ role }) => role === "manifest")',
      replace: "checked.defects",
    }],
    killers: [INSPECTION],
  },
  {
    name: "sweep_deletes_manifests_between_restore_points",
    edits: [{
      file: "core/archive/sweep.ts",
      find: "name < oldestName || name > publishedName",
      replace: "name !== publishedName",
    }],
    killers: [INDEPENDENCE],
  },
  {
    name: "sweep_trusts_the_wall_clock",
    edits: [{
      file: "core/replica/archive/sweeper.ts",
      find: "expiryClock.nowMs(keepMs)",
      replace: 'this.#parts["options"].clock.wallMs()',
    }],
    killers: [CLOCK],
  },
  {
    name: "sweep_trusts_a_restore_point_from_a_clock_that_was_behind",
    edits: [{
      file: "core/archive/sweep.ts",
      find: "Math.max(latestMs, timeMs)",
      replace: "timeMs",
    }],
    killers: [{ kind: "test", file: "tests/core/archive/sweep_plan_test.ts" }],
  },
  {
    name: "full_store_keeps_dead_packs",
    edits: [{
      file: "core/replica/archive/sweeper.ts",
      find: "wasFull && claim.isSettled",
      replace: "wasFull && !claim.isSettled",
    }],
    killers: [INSPECTION],
  },
  {
    name: "full_store_loses_dead_packs_early",
    edits: [{
      file: "core/replica/archive/sweeper.ts",
      find: "sinceMs <= latestMs",
      replace: "sinceMs <= term.nowMs",
    }],
    killers: [INSPECTION],
  },
  {
    name: "full_store_needs_a_head_to_sweep",
    edits: [{
      file: "core/replica/archive/sweeper.ts",
      find: "(this.#isFull && claim.isOwner && !claim.isClaimed)",
      replace: "false",
    }],
    killers: [INSPECTION],
  },
  {
    name: "archive_listing_reads_one_page",
    edits: [{
      file: "core/archive/catalog.ts",
      find: "const listed of listObjects(store, `${clusterId}/${folder}/`)",
      replace:
        "const listed of (await store.list(`${clusterId}/${folder}/`)).objects",
    }],
    killers: [RESTORE],
  },
  {
    name: "new_leader_leaves_a_hole_in_the_tail",
    edits: [{
      file: "core/replica/archive/backup.ts",
      find: "    this.#setCatalog(points, tails);",
      replace:
        "    const { index } = this.#parts.pendingEntries.applied;\n    const assumed = tails.slice(-1).map((tail) => ({ ...tail, lastIndex: index }));\n    this.#setCatalog(points, [...tails, ...assumed]);",
    }],
    killers: [BACKUP],
  },
  {
    name: "restore_point_falls_behind_that_of_the_last_leader",
    edits: [{
      file: "core/replica/archive/backup.ts",
      find: "for (const point of points) {",
      replace: "for (const point of points.slice(0, 0)) {",
    }],
    killers: [BACKUP],
  },
  {
    name: "backup_precedes_the_sync_on_a_majority",
    edits: [{
      file: "core/replica/archive/quorum_sync.ts",
      find: "if (!this.#isNeeded) return true;",
      replace: "if (index >= 0) return true;",
    }],
    killers: [BACKUP],
  },
  {
    name: "restore_point_lists_local_packs",
    edits: [{
      file: "core/replica/archive/backup.ts",
      find: "!current.hasLocalPacks",
      replace: "true",
    }],
    killers: [BACKUP],
  },
  {
    name: "backup_writes_no_receipts",
    edits: [{
      file: "core/replica/archive/backup.ts",
      find: "    await term.store.put(receiptKey(object), EMPTY_BYTES);\n",
      replace: "",
    }],
    killers: [INSPECTION],
  },
  {
    name: "short_object_counts_as_intact",
    edits: [{
      file: "core/archive/catalog.ts",
      find: "if (sizeBytes !== writtenBytes) {",
      replace: "if (writtenBytes < 0) {",
    }],
    killers: [INSPECTION],
  },
  {
    name: "leader_does_not_upload_lost_objects_again",
    edits: [{
      file: "core/replica/archive/inspector.ts",
      find: "    backup.repair({ tails, lacksManifest, damagedKeys });\n",
      replace: "",
    }],
    killers: [INSPECTION],
  },
  {
    name: "status_ignores_the_survey",
    edits: [{
      file: "core/replica/archive/inspector.ts",
      find: "const restorable = survey.restorable.without",
      replace: "const restorable = survey.chains.without",
    }],
    killers: [INSPECTION],
  },
  {
    name: "restored_cluster_sweeps_the_old_prefix",
    edits: [{
      file: "core/replica/archive/holds.ts",
      find: "      await this.place(source, {",
      replace:
        '      const { objects } = await store.list(source + "/bases/");\n      for (const { key } of objects) await store.delete(key);\n      await this.place(source, {',
    }],
    killers: [RESTORE],
  },
  {
    name: "restored_cluster_installs_the_manifests_of_its_source",
    edits: [{
      file: "core/node/restore_from_archive.ts",
      find:
        ": await renameManifest(salvaged, { names, home, pause: NO_PAUSE })",
      replace: ": stored",
    }],
    killers: [INDEPENDENCE],
  },
  {
    name: "restored_cluster_places_no_hold",
    edits: [{
      file: "core/replica/archive/inspector.ts",
      find: "holds.update(survey.sources, noted)",
      replace: "holds.update(new Map(), noted)",
    }],
    killers: [INDEPENDENCE],
  },
  {
    name: "moved_packs_count_before_their_restore_point",
    edits: [{
      file: "core/archive/survey.ts",
      find: "(points.length > 0 ? newestName : currentName)",
      replace: "currentName",
    }],
    killers: [INDEPENDENCE],
  },
  {
    name: "restore_ends_at_a_hole",
    edits: [{
      file: "core/archive/restore_plan.ts",
      find: ".filter(({ lastIndex }) => lastIndex >= index)",
      replace: ".filter(({ lastIndex }) => lastIndex >= 0)",
    }],
    killers: [RESTORE],
  },
  {
    name: "restore_accepts_a_truncated_pack",
    edits: [{
      file: "core/archive/survey.ts",
      find: "sizeBytes !== reference.sizeBytes ||",
      replace: "sizeBytes === undefined ||",
    }],
    killers: [RESTORE],
  },
  {
    name: "restore_stops_before_its_restore_point_is_valid",
    edits: [{
      file: "core/archive/restore_plan.ts",
      find: "index > this.#validIndex && ",
      replace: "",
    }],
    killers: [RESTORE_PLAN],
  },
  {
    name: "restore_stops_at_an_entry_from_the_future",
    edits: [{
      file: "core/archive/restore_plan.ts",
      find: '? "unknown" : "late"',
      replace: '? "late" : "late"',
    }],
    killers: [CLOCK],
  },
  {
    name: "restore_ignores_that_a_time_is_ambiguous",
    edits: [{
      file: "core/archive/restore_plan.ts",
      find: "if (hasTime && appendTimeMs <= target.toMs - marginMs) {",
      replace: "if (false) {",
    }],
    killers: [CLOCK],
  },
  {
    name: "restore_trusts_a_clock_that_was_behind",
    edits: [{
      file: "core/archive/restore_plan.ts",
      find: "timeMs < previousMs - CLOCK_SKEW_MAX_MS) return",
      replace: "previousMs < 0) return",
    }],
    killers: [CLOCK],
  },
];
