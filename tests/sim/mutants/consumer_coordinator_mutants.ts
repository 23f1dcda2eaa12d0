/** Mutants of the coordinator of the consumer protocol (KIP-848). */
import type { Edit, Mutant } from "./mutant.ts";

const BATCHER = "core/kafka/consumer/request_batcher.ts";
const CLASSIC = "core/kafka/consumer/classic_requests.ts";
const FENCING = "core/kafka/consumer/fencing.ts";
const GROUP = "core/kafka/consumer/group.ts";
const MACHINE = "core/kafka/consumer/machine.ts";

export const CONSUMER_COORDINATOR_MUTANTS: readonly Mutant[] = [
  tested("release_a_partition_without_acknowledgement", {
    file: GROUP,
    find: " || revoking.values().some(owns)",
    replace: "",
  }),
  tested("grant_unstored_partitions_to_a_repeated_heartbeat", {
    file: MACHINE,
    find: "group.isStored(Math.max(revisions.settings, revisions.progress))",
    replace: "true",
  }),
  tested("omit_the_changes_of_a_failed_patch", {
    file: BATCHER,
    find: 'if (result === "stored") this.#group.confirmChange();',
    replace: "this.#group.confirmChange();",
  }),
  tested("accept_an_old_commit_of_a_regained_partition", {
    file: FENCING,
    find: "each.epoch <= epoch",
    replace: "each.epoch >= 0",
  }),
  tested("ignore_cooperative_ownership_in_an_upgrade", {
    file: "core/kafka/consumer/migration.ts",
    find: "resolvePartitions(parsed.owned, findTopic)",
    replace: "resolvePartitions([], findTopic)",
  }),
  tested("fence_a_member_after_a_failed_store", {
    file: MACHINE,
    find: "&&= memberEpoch === member.progress.epoch",
    replace: "&&= true",
  }),
  tested("accept_any_commit_of_a_rebalancing_member", {
    file: FENCING,
    find: "isCurrent && !isRebalancing",
    replace: "isCurrent",
  }),
  tested("readmit_a_removed_owner", {
    file: CLASSIC,
    find: "if (isRemoved)",
    replace: "if (false)",
  }),
];

/** Returns a mutant that the tests of the coordinator must kill. */
function tested(name: string, edit: Edit): Mutant {
  const file =
    "tests/net/service/kafka/consumer_groups/consumer_protocol_test.ts";
  return { name, edits: [edit], killers: [{ kind: "test", file }] };
}
