/** Mutants of Kafka's consumer group protocol. */
import type { Edit, Mutant } from "./mutant.ts";

const MACHINE = "core/kafka/group_machine.ts";
const COORDINATOR = "net/service/kafka/consumer_groups/coordinator.ts";

export const CONSUMER_GROUP_MUTANTS: readonly Mutant[] = [
  simulated("deliver_assignments_before_they_are_stored", {
    file: MACHINE,
    find: "is in flight.\n    if (this.#storing !== undefined) return;\n",
    replace: "is in flight.\n",
  }),
  simulated("accept_a_commit_of_an_old_generation", {
    file: MACHINE,
    find: "    return claim.generationId === this.#generationId",
    replace: "    return claim.generationId <= this.#generationId",
  }),
  simulated("restart_generation_ids_in_an_empty_group", {
    file: MACHINE,
    find: "    this.#generationId = stored.id;",
    replace: "    this.#generationId = stored.members.length && stored.id;",
  }),
  simulated("keep_a_new_static_id_in_memory_during_a_rebalance", {
    file: MACHINE,
    find: "instanceId === undefined || storedIds.has(id)",
    replace: "instanceId !== id",
  }),
  simulated("announce_a_generation_id_before_it_is_stored", {
    file: MACHINE,
    find: "if (stored?.id !== this.#generationId + 1) return false;",
    replace: "if (stored === undefined) return false;",
  }),
  simulated("treat_a_failed_generation_as_stored", {
    file: COORDINATOR,
    find: 'error ? "failed" : "stored"',
    replace: '"stored"',
  }),
  simulated("load_groups_only_on_request", {
    file: COORDINATOR,
    find: "      if (!this.#load()) this.#retryLoad();\n",
    replace: "",
  }),
  {
    name: "accept_a_commit_of_a_member_of_an_inactive_group",
    edits: [{
      file: COORDINATOR,
      find: "if (claim.generationId < 0) return undefined;",
      replace: "if (groupId) return undefined;",
    }],
    killers: [{
      kind: "test",
      file: "tests/net/service/kafka/consumer_groups/coordinator_test.ts",
    }],
  },
];

/** Returns a mutant that the group simulator must kill. */
function simulated(name: string, edit: Edit): Mutant {
  const file = "tests/sim/groups/simulation_test.ts";
  return { name, edits: [edit], killers: [{ kind: "test", file }] };
}
