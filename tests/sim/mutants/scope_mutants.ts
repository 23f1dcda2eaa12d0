/** Mutants of changes that affect more, or less, than their request names. */
import { type Mutant, mutant } from "./mutant.ts";

const TOPICS = "tests/net/gateway/kafka/topics_test.ts";
const EPOCHS = "tests/net/gateway/kafka/epochs_test.ts";
const STREAMS = "tests/net/gateway/streams/log_streams_test.ts";
const RETENTION = "tests/core/replica/retention/retention_test.ts";

export const SCOPE_MUTANTS: readonly Mutant[] = [
  mutant(
    "ignore_context_without_config_file",
    "tests/net/settings/discover_test.ts",
    {
      file: "net/settings/sources.ts",
      find: "if (name === undefined) return",
      replace: "if (name === undefined || !file) return",
    },
  ),
  mutant("topic_change_rewrites_all_limits", TOPICS, {
    file: "net/service/topics/config_mapping.ts",
    find: "keys.has(deletes ? key : POLICY) ||",
    replace: "true ||",
  }),
  mutant("topic_change_rewrites_all_labels", TOPICS, {
    file: "net/service/topics/config_mapping.ts",
    find: "namedLabels.includes(label) ||",
    replace: "true ||",
  }),
  mutant("delete_records_of_compacted_topic", TOPICS, {
    file: "net/service/kafka/partitions/partition_offsets.ts",
    find: "if (found && settings &&",
    replace: "if (false && settings &&",
  }),
  mutant("fetch_continues_in_a_recreated_topic", EPOCHS, {
    file: "net/service/kafka/partitions/fetch_partitions.ts",
    find: "isOtherEpoch(partition, read.epoch)",
    replace: "false",
  }),
  mutant("commit_applies_to_a_recreated_topic", EPOCHS, {
    file: "net/gateway/kafka/offsets.ts",
    find: 'memberId !== "" &&',
    replace: "false &&",
  }),
  mutant("extend_only_partition_0", TOPICS, {
    file: "net/service/logs/log_changes.ts",
    find: "await extendPartitions(raftGroup, effect);",
    replace: "",
  }),
  mutant("extension_shortens_a_partition", TOPICS, {
    file: "net/service/logs/extend_retention.ts",
    find: "return after > before ||",
    replace: "return after !== before ||",
  }),
  mutant("trim_partition_during_topic_change", RETENTION, {
    file: "core/replica/retention/retention.ts",
    find: " && !changedLogs.has(firstId)",
    replace: "",
  }),
  mutant("retried_put_skips_its_body", STREAMS, {
    file: "net/gateway/streams/log_streams.ts",
    find: "if (identity !== undefined &&",
    replace: "if (isNew && identity !== undefined &&",
  }),
  mutant("overtaken_put_reports_success", STREAMS, {
    file: "net/gateway/streams/log_streams.ts",
    find: "if (isStored) return;",
    replace: "return;",
  }),
  mutant("months_are_minutes", "tests/cli/console/retention_test.ts", {
    file: "cli/text/units.ts",
    find: "[shdwSHDW]",
    replace: "[shdwSMHDW]",
  }),
  mutant("time_to_live_accepts_a_clock_jump", RETENTION, {
    file: "core/cluster/logs/log_lifetime.ts",
    find: "clock.nowMs(lifetimeMs)",
    replace: "clock.nowMs(Infinity)",
  }),
  mutant(
    "creation_replaces_a_log_after_a_clock_jump",
    "tests/net/service/streams/stream_appender_test.ts",
    {
      file: "net/agent/group_part.ts",
      find: "expiryClock: replica.expiryClock,",
      replace: "expiryClock: { nowMs: () => replica.expiryClock.nowMs(0) },",
    },
  ),
  mutant(
    "groups_expire_after_a_clock_jump",
    "tests/net/service/kafka/consumer_groups/offsets_test.ts",
    {
      file: "net/service/kafka/consumer_groups/deletions.ts",
      find: "expiryClock.nowMs(groupExpiryMs)",
      replace: "raftGroup.clock.wallMs()",
    },
  ),
];
