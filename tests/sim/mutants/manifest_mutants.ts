/** Mutants of manifests with parts, and of the ways out of a failure of packs. */
import type { Mutant } from "./mutant.ts";

const PACK = "core/pack";
const PACKS = "core/replica/packs";
const FORMAT = "tests/core/pack/manifest_parts_test.ts";
const PARTS = "tests/core/replica/packs/manifest_parts_test.ts";
const FAILED_JOB = "tests/core/replica/packs/failed_job_test.ts";
const REPLACEMENT = "tests/core/replica/packs/replacement_test.ts";
const LOSS = "tests/core/replica/packs/accept_loss_test.ts";
const CLOCK = "tests/core/replica/packs/compaction_clock_test.ts";

/** Returns a mutant that makes one edit, and that a test file must kill. */
function mutant(
  name: string,
  killer: string,
  [file, find, replace]: readonly [string, string, string],
): Mutant {
  return {
    name,
    edits: [{ file, find, replace }],
    killers: [{ kind: "test", file: killer }],
  };
}

export const MANIFEST_MUTANTS: readonly Mutant[] = [
  {
    name: "damaged_archived_manifest_hides_the_copies_of_peers",
    edits: [{
      file: "core/replica/packs/manifest_installer.ts",
      find: "      firstError ??= error;",
      replace:
        '      if (error.code === "corrupt") throw error;\n      firstError ??= error;',
    }],
    killers: [{
      kind: "test",
      file: "tests/core/replica/packs/replacement_test.ts",
    }],
  },
  mutant("rows_that_a_replacement_lists_again_stay_removed", FORMAT, [
    `${PACK}/manifest_loader.ts`,
    " && !listsMore(reference, known)",
    "",
  ]),
  mutant("part_is_used_without_its_checksum", FORMAT, [
    `${PACK}/manifest_part.ts`,
    " && crc32(bytes) === checksum",
    "",
  ]),
  mutant("index_forgets_the_packs_of_an_earlier_bitmap", FORMAT, [
    "core/archive/manifests.ts",
    "    if (entry) extendByRange(entry, part);\n",
    "",
  ]),
  mutant("first_archived_manifest_omits_its_old_parts", PARTS, [
    `${PACKS}/pack_job_runner.ts`,
    "hasOldParts && oldKeys.has(key)",
    "oldKeys.has(key)",
  ]),
  mutant("unlisted_part_file_is_trusted", PARTS, [
    "core/replica/pack_store/manifest_files.ts",
    "!present.has(name) || !this.#isListed(name)",
    "!present.has(name)",
  ]),
  mutant("parts_of_a_failed_replacement_are_removed", PARTS, [
    "core/replica/pack_store/manifest_files.ts",
    "    this.#mayList(fileName, names);\n",
    "",
  ]),
  mutant("failed_job_keeps_its_output", FAILED_JOB, [
    `${PACKS}/pack_manager.ts`,
    "else await this.#jobParts.runner.cleanUp();",
    "",
  ]),
  mutant("output_is_deleted_after_an_unknown_outcome", FAILED_JOB, [
    `${PACKS}/pack_job_runner.ts`,
    "if (!isRejected) this.#output.keep();",
    "",
  ]),
  mutant("undeletable_output_piles_up", FAILED_JOB, [
    `${PACKS}/pack_job_runner.ts`,
    "await this.#output.checkRoom(this.#lastError);",
    "",
  ]),
  mutant("outage_lengthens_the_backoff_of_jobs", FAILED_JOB, [
    `${PACKS}/pack_job_runner.ts`,
    "this.#output.hasUploaded && willRecur",
    "willRecur",
  ]),
  mutant("error_of_one_pack_is_taken_for_an_outage", FAILED_JOB, [
    "core/replica/pack_store/archive_reads.ts",
    `return error.code === "not_found";`,
    "return false;",
  ]),
  mutant("replacement_keeps_packs_that_a_sweep_may_delete", REPLACEMENT, [
    `${PACKS}/replacement.ts`,
    "listPackInput(manifest, packs)",
    "[]",
  ]),
  mutant("lost_manifest_is_replaced_without_a_majority", REPLACEMENT, [
    `${PACKS}/replacement.ts`,
    "!isNewestOnMajority(parts)",
    "false",
  ]),
  mutant("replacement_builds_on_a_missing_pack", REPLACEMENT, [
    `${PACKS}/replacement.ts`,
    "if (missing === undefined) return",
    "return",
  ]),
  mutant("loss_is_accepted_while_a_follower_has_the_entries", REPLACEMENT, [
    `${PACKS}/loss_acceptance.ts`,
    "if (ranges.length > 0) this.#checkFollowers(pack);",
    "",
  ]),
  mutant("loss_is_accepted_without_asking_the_peers", LOSS, [
    `${PACKS}/loss_acceptance.ts`,
    "[own, ...others]",
    "[own]",
  ]),
  mutant("unavailable_pack_is_taken_for_lost", LOSS, [
    `${PACK}/salvage.ts`,
    `isProglogError(error, "corrupt")`,
    "isProglogError(error)",
  ]),
  mutant("node_installs_the_loss_of_records_that_it_can_read", LOSS, [
    `${PACK}/coverage.ts`,
    "if (isLost(extent)) return false;",
    "if (isLost(extent)) return true;",
  ]),
  mutant("lookup_returns_a_value_from_before_a_lost_range", LOSS, [
    "core/replica/reads/keys/latest_by_key.ts",
    "throw lostKeyError(extent);",
    "return undefined;",
  ]),
  mutant("compaction_follows_a_jump_ahead", CLOCK, [
    "core/replica/retention/expiry_clock.ts",
    "this.nowMs(ageMs)",
    "this.#parts.options.clock.wallMs()",
  ]),
  mutant("tombstone_is_stamped_by_a_clock_that_is_behind", CLOCK, [
    "core/replica/retention/expiry_clock.ts",
    "return getLatestTimeMs(this.#read().state);",
    "return this.#wallMs;",
  ]),
];
