/** Mutants of `backup restore --topic`, and of the gate that keeps clients away from it. */
import { type Mutant, mutant } from "./mutant.ts";

const TEST = "tests/sim/node/topic_restore_test.ts";

/** Returns a mutant that removes the gate from a file. */
function removeGate(name: string, file: string): Mutant {
  const find = "requireRestored(raftGroup.replica, log.state.id);";
  return mutant(name, TEST, { file, find, replace: "" });
}

export const TOPIC_RESTORE_MUTANTS: readonly Mutant[] = [
  mutant("append_to_restoring_topic", TEST, {
    file: "net/service/records/admit_append.ts",
    find: "if (restoring !== undefined) return restoring;",
    replace: "",
  }),
  removeGate(
    "work_on_restoring_topic",
    "net/service/queues/workers/work_stream.ts",
  ),
  removeGate("poll_restoring_topic", "net/service/queues/workers/poll.ts"),
  removeGate(
    "subscribe_to_restoring_topic",
    "net/service/cursors/subscribe.ts",
  ),
  mutant(
    "put_cursor_on_restoring_topic",
    "tests/cli/commands/backup/former_owners_test.ts",
    {
      file: "net/service/cursors/cursor_changes.ts",
      find: "requireRestoredOrRestorer(raftGroup, call, ref.logId);",
      replace: "",
    },
  ),
  mutant("restore_forgets_opened_partitions", TEST, {
    file: "cli/commands/backup/restore_logs.ts",
    find: "await markFilled({ ...options, selections }, endOffsets);",
    replace: "",
  }),
  mutant("existing_queue_keeps_old_letters", TEST, {
    file: "cli/commands/backup/restore_queues.ts",
    find: "!(isNew || isForeign)",
    replace: "!isNew",
  }),
];
