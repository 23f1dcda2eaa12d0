/** Mutants of the continuous backup, the sweep and the restore from an archive. */
import type { Mutant, TestKiller } from "./mutant.ts";

const BACKUP: TestKiller = {
  kind: "test",
  file: "tests/core/archive/backup_test.ts",
};
const RESTORE: TestKiller = {
  kind: "test",
  file: "tests/core/archive/restore_test.ts",
};
const SWEEP: TestKiller = {
  kind: "test",
  file: "tests/core/archive/sweep_test.ts",
};

export const ARCHIVE_MUTANTS: readonly Mutant[] = [
  {
    name: "sweep_precedes_the_commit_of_its_manifest",
    edits: [{
      file: "core/archive/sweep.ts",
      find: "    const kept = selectKeptPoints(catalog, manifests, options);",
      replace: `    const kept = selectKeptPoints(catalog, manifests, options);
    const manifestName = [...manifests.keys()].at(-1) ?? "";
    for (const point of [anchor, ...kept]) Object.assign(point, { manifestName });`,
    }],
    killers: [SWEEP],
  },
  {
    name: "sweep_keeps_a_restore_point_without_its_manifest",
    edits: [{
      file: "core/archive/sweep.ts",
      find: "point.key >= anchor.key || hasManifest(point, manifests)",
      replace: 'point.key !== "" || hasManifest(point, manifests)',
    }],
    killers: [SWEEP],
  },
  {
    name: "sweep_has_no_bound",
    edits: [{
      file: "core/archive/sweep.ts",
      find: "name < anchor.manifestName ||",
      replace: "name !== anchor.manifestName ||",
    }],
    killers: [SWEEP],
  },
  {
    name: "sweep_precedes_the_adoption_by_a_majority",
    edits: [{
      file: "core/replica/archive/leader_tasks.ts",
      find: " || !isAdopted",
      replace: "",
    }],
    killers: [SWEEP],
  },
  {
    name: "archive_listing_reads_one_page",
    edits: [{
      file: "core/archive/catalog.ts",
      find: "Array.fromAsync(listObjects(store, prefix))",
      replace: "store.list(prefix).then(({ objects }) => [...objects])",
    }],
    killers: [RESTORE],
  },
  {
    name: "new_leader_leaves_a_hole_in_the_tail",
    edits: [{
      file: "core/replica/archive/backup.ts",
      find: "      this.#setCatalog(catalog.points, catalog.tails);",
      replace: `      const { index } = this.#parts.pendingEntries.applied;
      const assumed = catalog.tails.slice(-1)
        .map((tail) => ({ ...tail, lastIndex: index }));
      this.#setCatalog(catalog.points, [...catalog.tails, ...assumed]);`,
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
      find: "home !== LOCAL)",
      replace: "home !== undefined)",
    }],
    killers: [BACKUP],
  },
  {
    name: "restored_cluster_sweeps_the_old_prefix",
    edits: [{
      file: "core/replica/archive/leader_tasks.ts",
      find: "        onDeleted: () => counters.deletedObjects += 1,\n      });",
      replace: `        onDeleted: () => counters.deletedObjects += 1,
      });
      const store = storage.getArchive();
      for (const { home } of this.#parts.manifests.current.packs.values()) {
        const { objects } = await store.list(home + "/bases/");
        if (home === storage.clusterId) continue;
        for (const { key } of objects) await store.delete(key);
      }`,
    }],
    killers: [RESTORE],
  },
  {
    name: "restore_ends_at_a_hole",
    edits: [{
      file: "core/archive/restore_plan.ts",
      find: "range.lastIndex >= lastIndex ||",
      replace: "range.lastIndex >= 0 ||",
    }],
    killers: [RESTORE],
  },
];
