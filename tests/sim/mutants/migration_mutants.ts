/** Mutants with which a copy from Kafka loses records or positions. */
import { type Mutant, mutant } from "./mutant.ts";

const GENERATED_TEST = "tests/cli/commands/copy/kafka/migration_test.ts";
const COPY_TEST = "tests/cli/commands/copy/kafka/cluster_copy_test.ts";
const GROUPS_TEST = "tests/cli/commands/copy/kafka/groups_test.ts";
const RETENTION_TEST = "tests/cli/commands/copy/kafka/retention_test.ts";
const READERS_TEST = "tests/cli/commands/copy/kafka/topic_readers_test.ts";
const PARTITION = "cli/commands/copy/kafka/partition_copy.ts";
const TOPIC = "cli/commands/copy/kafka/topic_copy.ts";

export const MIGRATION_MUTANTS: readonly Mutant[] = [
  mutant("import_nothing_into_a_used_group", GENERATED_TEST, {
    file: "net/service/groups/import_offsets.ts",
    find: "groups.isOffsetUsed(identify(), logId);",
    replace: "groups.isUsed(groupId);",
  }),
  mutant("accept_a_start_that_a_consumer_chose", GROUPS_TEST, {
    file: "net/service/groups/import_offsets.ts",
    find: "groups.isSelfStarted(identify(), logId) &&",
    replace: "false &&",
  }),
  mutant("mirror_the_source_after_the_verdict", GENERATED_TEST, {
    file: TOPIC,
    find: 'return isSwitched ? "switched" : "mirroring";',
    replace: 'return "mirroring";',
  }),
  mutant("release_retention_that_deletes_soon", RETENTION_TEST, {
    file: "cli/commands/copy/kafka/retention.ts",
    find: "if (plan.records > 0) return false;",
    replace: "",
  }),
  mutant("compact_a_copy_ahead_of_its_readers", RETENTION_TEST, {
    file: "core/replica/packs/compaction_planner.ts",
    find: "isHeld ? Infinity : settings.lagMs",
    replace: "settings.lagMs",
  }),
  mutant("compact_a_partition_without_an_offset", RETENTION_TEST, {
    file: "core/replica/packs/compaction_planner.ts",
    find: "?.size ?? 0) ? 0 : offset",
    replace: "?.size ?? 0) ? offset : offset",
  }),
  mutant("trim_what_a_moved_group_has_not_read", COPY_TEST, {
    file: "cli/commands/copy/kafka/topic_readers.ts",
    find: "end = offset;",
    replace: "end = start;",
  }),
  mutant("trim_where_a_moved_group_has_not_committed", READERS_TEST, {
    file: "cli/commands/copy/kafka/topic_readers.ts",
    find: "protectsIdle || await this.#hasRun(reader)",
    replace: "protectsIdle || !reader.isIdle",
  }),
  mutant("skip_offsets_that_a_moved_group_waits_for", COPY_TEST, {
    file: TOPIC,
    find: "if (names.length > 0) {",
    replace: "if (names.length < 0) {",
  }),
  mutant("reset_readers_to_the_difference_in_the_tail", COPY_TEST, {
    file: PARTITION,
    find: "first = earlier ?? found",
    replace: "first = found",
  }),
  mutant("take_deleted_foreign_records_for_copies", COPY_TEST, {
    file: PARTITION,
    find: "const isVouched = sourceCount > 0",
    replace: "const isVouched = sourceCount >= 0",
  }),
];
