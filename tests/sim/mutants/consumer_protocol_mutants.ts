/** Mutants of the consumer protocol (KIP-848) that the group simulator must kill. */
import type { Edit, Mutant } from "./mutant.ts";

const BATCHER = "core/kafka/consumer/request_batcher.ts";
const GROUP = "core/kafka/consumer/group.ts";
const MACHINE = "core/kafka/consumer/machine.ts";

export const CONSUMER_PROTOCOL_MUTANTS: readonly Mutant[] = [
  simulated("assign_a_partition_that_another_member_holds", {
    file: GROUP,
    find: "!this.#holderCounts.has(partitionKey(each))",
    replace: "each",
  }),
  simulated("keep_the_epoch_between_two_revocations", {
    file: GROUP,
    find: "epoch + 1 < this.#epoch",
    replace: "false",
  }),
  simulated("rebalance_a_consumer_group_after_a_failover", {
    file: GROUP,
    find: "!this.#areTargetsComplete()",
    replace: "true",
  }),
  simulated("fence_a_member_that_missed_a_response", {
    file: MACHINE,
    find: "!hasMissedResponse(member, request)",
    replace: "true",
  }),
  simulated("send_an_assignment_whose_store_failed", {
    file: BATCHER,
    find: 'if (result === "stored") request.accept(',
    replace: "if (result) request.accept(",
  }),
  simulated("ignore_the_previous_assignment", {
    file: "core/kafka/assignors/uniform.ts",
    find: "  restoreOwners(pools, members);\n",
    replace: "",
  }),
];

function simulated(name: string, edit: Edit): Mutant {
  const file = "tests/sim/groups/consumer_protocol/simulation_test.ts";
  return { name, edits: [edit], killers: [{ kind: "test", file }] };
}
