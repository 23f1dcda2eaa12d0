/** Mutants of the settings of groups. */
import type { Mutant } from "./mutant.ts";

const SHARE_QUEUE = "net/service/share_groups/share_queue.ts";

export const GROUP_SETTING_MUTANTS: readonly Mutant[] = [{
  name: "configure_the_queue_of_another_subject",
  edits: [{
    file: SHARE_QUEUE,
    find: "exists || mayManage(queue)",
    replace: "true",
  }],
  killers: [{
    kind: "test",
    file: "tests/net/service/access/indirect_access_test.ts",
  }],
}, {
  name: "skip_the_records_of_an_added_partition",
  edits: [{ file: SHARE_QUEUE, find: "isAdded || ", replace: "" }],
  killers: [{
    kind: "test",
    file: "tests/net/service/share_groups/share_queue_test.ts",
  }],
}];
