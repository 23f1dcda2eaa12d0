/** Mutants of the rules that keep a second writer out of an archive. */
import type { Mutant, SeedKiller, TestKiller } from "./mutant.ts";

const OWNERSHIP: TestKiller = {
  kind: "test",
  file: "tests/core/archive/ownership_test.ts",
};
const EVIDENCE: TestKiller = {
  kind: "test",
  file: "tests/core/archive/ownership_evidence_test.ts",
};
const ADDRESS_CHANGE: TestKiller = {
  kind: "test",
  file: "tests/core/archive/address_change_test.ts",
};
const SIM: SeedKiller = {
  kind: "seeds",
  simulator: "replica",
  seedsMax: 100,
  storage: "archive",
};

export const OWNERSHIP_MUTANTS: readonly Mutant[] = [
  {
    name: "claim_displaces_a_running_owner",
    edits: [{
      file: "core/replica/archive/claim.ts",
      find: "if (isRunning && !this.isOwner) throw",
      replace: "if (false) throw",
    }],
    killers: [EVIDENCE],
  },
  {
    name: "leader_ignores_a_foreign_head",
    edits: [{
      file: "core/replica/archive/claim.ts",
      find: "if (isForeign) throw foreignError(term.prefix, entry.index);",
      replace: 'if (isForeign) return "same";',
    }],
    killers: [OWNERSHIP, SIM],
  },
  {
    name: "history_ignores_checksums",
    edits: [{
      file: "core/replica/archive/history.ts",
      find: "own.checksum === entry.checksum ||",
      replace: "true ||",
    }],
    killers: [OWNERSHIP],
  },
  {
    name: "replaced_leader_takes_its_successor_for_a_copy",
    edits: [{
      file: "core/replica/archive/history.ts",
      find: "    if (index > pendingEntries.applied.index) await catchUp();\n",
      replace: "",
    }],
    killers: [OWNERSHIP],
  },
  {
    name: "leader_does_not_read_the_heads_after_its_write",
    edits: [{
      file: "core/replica/archive/claim.ts",
      find: "      checked = await this.#check();",
      replace: "      checked = { ...checked, headIndex: entry.index };",
    }],
    killers: [OWNERSHIP],
  },
  {
    name: "head_replaces_another_without_conditional_writes",
    edits: [{
      file: "core/archive/owner_objects.ts",
      find: "isConditional ? [sequence] : [sequence, drawNumber(random)]",
      replace: "[sequence]",
    }],
    killers: [OWNERSHIP],
  },
  {
    name: "head_is_written_unconditionally",
    edits: [{
      file: "core/archive/owner_objects.ts",
      find: "{ ifAbsent: isConditional }",
      replace: "{}",
    }],
    killers: [OWNERSHIP],
  },
  {
    name: "archive_without_heads_is_not_compared",
    edits: [{
      file: "core/replica/archive/claim.ts",
      find: "      await this.#checkListing(listing);\n",
      replace: "",
    }],
    killers: [OWNERSHIP],
  },
  {
    name: "copied_directory_takes_the_prefix",
    edits: [{
      file: "core/replica/archive/origin.ts",
      find: "return this.#save({ ...this.#opened, prefix });",
      replace: "return this.#save(this.#suspicion);",
    }],
    killers: [OWNERSHIP],
  },
  {
    name: "leader_writes_to_an_unmounted_share",
    edits: [{
      file: "core/replica/archive/claim.ts",
      find: "    if (!isPresent) throw missingError(prefix);\n",
      replace: "",
    }],
    killers: [OWNERSHIP],
  },
  {
    name: "job_does_not_confirm_ownership",
    edits: [{
      file: "core/replica/archive/ownership.ts",
      find: "    if (!await claim.advance()) throw notDurableError();\n",
      replace: "",
    }],
    killers: [OWNERSHIP],
  },
  {
    name: "sweep_ignores_holds",
    edits: [{
      file: "core/replica/archive/sweeper.ts",
      find: "return !isHeld;",
      replace: "return true;",
    }],
    killers: [OWNERSHIP],
  },
  {
    name: "sweep_does_not_wait_for_holds",
    edits: [{
      file: "core/replica/archive/claim.ts",
      find: "const GRACE_INTERVALS = 3;",
      replace: "const GRACE_INTERVALS = 0;",
    }],
    killers: [OWNERSHIP],
  },
  {
    name: "owner_removes_the_hold_of_an_idle_copy",
    edits: [{
      file: "core/replica/archive/holds.ts",
      find: "holds.filter(({ isTentative }) => isTentative)",
      replace: "holds",
    }],
    killers: [OWNERSHIP],
  },
  {
    name: "dropped_head_hides_a_known_copy",
    edits: [{
      file: "core/replica/archive/claim.ts",
      find: "this.holds.some(({ holder }) => holder === prefix)",
      replace: "false",
    }],
    killers: [OWNERSHIP],
  },
  {
    name: "dropped_head_hides_a_later_manifest",
    edits: [{
      file: "core/replica/archive/claim.ts",
      find: "manifestName > sections.storage.published.name",
      replace: "false",
    }],
    killers: [OWNERSHIP],
  },
  {
    name: "suspicion_is_not_replicated",
    edits: [{
      file: "core/replica/archive/suspicion.ts",
      find: "if (this.#isLocal && !this.#isReplicated) {",
      replace: "if (false) {",
    }],
    killers: [EVIDENCE],
  },
  {
    name: "new_member_of_a_copy_is_not_suspected",
    edits: [{
      file: "core/replica/archive/suspicion.ts",
      find: "if (origin.isNew) origin.suspect(",
      replace: "if (false) origin.suspect(",
    }],
    killers: [EVIDENCE],
  },
  {
    name: "minority_vouches_for_a_moved_leader",
    edits: [{
      file: "core/replica/archive/suspicion.ts",
      find: "unconfirmed.length < majority(voters.length)",
      replace: "unconfirmed.length < voters.length",
    }],
    killers: [EVIDENCE],
  },
  {
    name: "leader_does_not_vouch_for_a_moved_follower",
    edits: [{
      file: "core/replica/archive/suspicion.ts",
      find: 'else if (report === "confirmed")',
      replace: "else if (false)",
    }],
    killers: [EVIDENCE, SIM],
  },
  {
    name: "clone_does_not_probe_for_the_owner",
    edits: [{
      file: "core/replica/archive/claim.ts",
      find: "entry.term >= firstTerm ||",
      replace: "true ||",
    }],
    killers: [EVIDENCE, SIM],
  },
  {
    name: "sweep_relies_on_old_holds",
    edits: [{
      file: "core/replica/archive/sweeper.ts",
      find: "      await claim.check();\n",
      replace: "",
    }, {
      file: "core/replica/archive/sweeper.ts",
      find: "          await claim.confirm();\n",
      replace: "",
    }],
    killers: [EVIDENCE],
  },
  {
    name: "clone_sweeps_a_full_store",
    edits: [{
      file: "core/replica/archive/sweeper.ts",
      find: " && claim.isOwner",
      replace: "",
    }, {
      file: "core/replica/archive/sweeper.ts",
      find: "          await claim.confirm();\n",
      replace: "",
    }],
    killers: [EVIDENCE],
  },
  {
    name: "hold_never_grows",
    edits: [{
      file: "core/replica/archive/holds.ts",
      find: " hold.bound >= bound &&",
      replace: "",
    }],
    killers: [EVIDENCE],
  },
  {
    name: "forced_claim_stays_forced",
    edits: [{
      file: "core/replica/archive/claim.ts",
      find: "        this.#isForced = false;\n",
      replace: "",
    }],
    killers: [EVIDENCE],
  },
  {
    name: "incomplete_copy_of_the_archive_is_accepted",
    edits: [{
      file: "core/archive/copy_check.ts",
      find: "!knownKeys.has(key)",
      replace: "false",
    }],
    killers: [ADDRESS_CHANGE],
  },
  {
    name: "job_publishes_during_a_change_of_address",
    edits: [{
      file: "core/replica/archive/ownership.ts",
      find: "this.#addressChangeCount > 0",
      replace: "false",
    }],
    killers: [ADDRESS_CHANGE],
  },
];
