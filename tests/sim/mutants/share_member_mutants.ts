/** Mutants of the members and the administration of share groups. */
import { type Mutant, mutant } from "./mutant.ts";

const TEST = "tests/net/service/share_groups/share_group_test.ts";

export const SHARE_MEMBER_MUTANTS: readonly Mutant[] = [
  mutant("adopt_the_queue_of_another_subject", TEST, {
    file: "net/service/kafka/consumer_groups/share_group.ts",
    find: "  authorizeAdoption(raftGroup, call.peer, identity);\n",
    replace: "",
  }),
  mutant("reset_a_share_group_that_has_members", TEST, {
    file: "net/service/kafka/consumer_groups/share_members.ts",
    find: "if (this.#groups.has(groupId)) {",
    replace: "if (false) {",
  }),
  mutant("expire_a_share_group", TEST, {
    file: "core/cluster/groups/consumer_groups.ts",
    find: "    if (isShareGroup(group)) return false;\n",
    replace: "",
  }),
];
