/** Mutants of writing, publishing, installing and reading packs. */
import type { Edit, Mutant, SeedKiller, TestKiller } from "./mutant.ts";

const INSTALLER = "core/replica/packs/manifest_installer.ts";
const PACKER = "core/replica/packs/packer.ts";
const RUNNER = "core/replica/packs/pack_job_runner.ts";
const READER = "core/replica/reads/reader.ts";

const LOCAL: SeedKiller = {
  kind: "seeds",
  simulator: "replica",
  seedsMax: 200,
  storage: "local",
};
const ARCHIVE: SeedKiller = { ...LOCAL, storage: "archive" };
const INSTALLATION: TestKiller = {
  kind: "test",
  file: "tests/core/replica/packs/manifest_installer_test.ts",
};

const SKIP_LEADER_CHECK: Edit = {
  file: RUNNER,
  find: "await manifestInstaller.check(encoded.manifest, pause);",
  replace: "",
};
const SKIP_FOLLOWER_CHECK: Edit = {
  file: INSTALLER,
  find: "      await this.check(next.manifest, pause);\n",
  replace: "",
};
const PUBLISH_IN_ANY_TERM: Edit = {
  file: "core/cluster/storage/storage_state.ts",
  find: "getNameTerm(name) !== entry.term",
  replace: "false",
};

export const PACK_MUTANTS: readonly Mutant[] = [
  {
    name: "pack_name_lacks_the_term",
    edits: [{
      file: "core/pack/names.ts",
      find: "toHex(this.term, 12),",
      replace: "toHex(0, 12),",
    }, {
      // The random part alone would keep the names unique.
      file: "core/pack/names.ts",
      find: "toHex(this.#random.nextU32(), 8),",
      replace: "toHex(0, 8),",
    }, PUBLISH_IN_ANY_TERM],
    killers: [ARCHIVE],
  },
  {
    name: "manifest_is_published_in_a_later_term",
    edits: [PUBLISH_IN_ANY_TERM],
    killers: [INSTALLATION],
  },
  {
    name: "manifest_is_published_before_its_packs_are_stored",
    edits: [{
      file: RUNNER,
      find: "else await this.#output.put(packKey(pack), bytes);",
      replace: "else this.#output.put(packKey(pack), bytes).catch(() => {});",
    }, SKIP_LEADER_CHECK],
    // In a simulation, a follower that has the records replaces the manifest.
    killers: [{
      kind: "test",
      file: "tests/core/replica/packs/failed_job_test.ts",
    }],
  },
  {
    name: "leader_builds_on_an_unpublished_manifest",
    edits: [{
      file: RUNNER,
      find: "await manifestInstaller.check(encoded.manifest, pause);",
      replace: `await manifestInstaller.check(encoded.manifest, pause);
    await manifestInstaller.commit(encoded);`,
    }],
    killers: [ARCHIVE],
  },
  {
    name: "leader_builds_on_an_old_archived_manifest",
    edits: [{
      file: PACKER,
      find: "(!isOwnArchive || manifests.current.name === published.name)",
      replace: "true",
    }],
    killers: [INSTALLATION],
  },
  {
    name: "manifest_is_installed_before_its_packs_are_copied",
    edits: [{
      file: INSTALLER,
      find: "      await this.#copyPacks(manifest, starts, pause);\n",
      replace: "      return await this.commit(next);\n",
    }],
    killers: [LOCAL],
  },
  {
    name: "older_manifest_is_installed",
    edits: [{
      file: "core/replica/pack_store/manifest_store.ts",
      find: "manifest.name > other.name && manifest.index >= other.index",
      replace: `manifest.name !== other.name && manifest.name !== ""`,
    }],
    killers: [INSTALLATION],
  },
  {
    name: "two_pack_jobs_run_at_once",
    edits: [{
      file: "core/replica/packs/pack_manager.ts",
      find: "else this.#task.wake(this.#batchDelayMs);",
      replace: "else this.#run().catch(() => undefined);",
    }],
    killers: [LOCAL],
  },
  {
    name: "segments_are_dropped_before_their_packs_are_synced",
    edits: [{
      file: "core/replica/pack_store/pack_files.ts",
      find: "      await file.sync();\n",
      replace: "",
    }],
    killers: [LOCAL],
  },
  {
    name: "time_search_skips_packs",
    edits: [{
      file: READER,
      find: "      this.#manifest.spansIn(logId, range),\n",
      replace: "      [],\n",
    }],
    killers: [LOCAL],
  },
  {
    name: "missing_pack_is_read_as_the_end",
    edits: [{
      file: READER,
      find: "      throw this.#packError(extent, request.offset, error);",
      replace: `      if (error.code === "corrupt") return undefined;
      throw this.#packError(extent, request.offset, error);`,
    }],
    killers: [ARCHIVE],
  },
  {
    name: "carried_record_is_packed_twice",
    edits: [{
      file: "core/replica/packs/entry_scan.ts",
      find: "logs.isLive(entry)",
      replace: "logs.isLive({ ...entry, index: Infinity })",
    }],
    killers: [INSTALLATION],
  },
  {
    name: "leader_omits_a_record_from_its_packs",
    edits: [{
      file: "core/replica/packs/worker/jobs.ts",
      find: "await sorter.add(runs);",
      replace: "await sorter.add(runs.slice(1));",
    }, SKIP_LEADER_CHECK],
    killers: [LOCAL],
  },
  {
    name: "follower_installs_a_manifest_without_checking_it",
    edits: [SKIP_FOLLOWER_CHECK],
    killers: [INSTALLATION],
  },
  {
    name: "coverage_check_takes_an_unreachable_pack_for_damaged",
    edits: [{
      file: "core/pack/salvage.ts",
      find: '!isProglogError(error, "corrupt")',
      replace: "!isProglogError(error)",
    }],
    killers: [{ kind: "test", file: "tests/core/pack/coverage_test.ts" }],
  },
  {
    name: "snapshot_is_sent_before_the_packs",
    edits: [{
      file: "core/replica/loop/ready_worker.ts",
      find: "reports.hasPacksUpTo(to, index) &&",
      replace: "",
    }],
    killers: [LOCAL],
  },
  {
    name: "backup_uploads_entries_that_are_not_durable",
    edits: [{
      file: "core/replica/archive/claim.ts",
      find:
        "    if (!await quorumSync.sync(logIndex(entry.index), term)) return false;\n",
      replace: "",
    }],
    killers: [{ kind: "test", file: "tests/core/archive/backup_test.ts" }],
  },
  {
    name: "erasure_skips_packs",
    edits: [{
      file: "core/pack/planner.ts",
      find: "return pack.writtenAtIndex < erasureIndex &&",
      replace: "return false &&",
    }],
    killers: [LOCAL],
  },
];
