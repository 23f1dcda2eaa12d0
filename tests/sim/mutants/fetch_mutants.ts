/** Mutants of fetch sessions, of follower fetches, and of the work that a fetch does. */
import type { Edit, Mutant } from "./mutant.ts";

const FETCH = "net/service/kafka/partitions/fetch_partitions.ts";
const REPLICAS = "net/service/kafka/partitions/read_replicas.ts";
const SESSION = "net/service/kafka/partitions/fetch_session.ts";
const SESSION_TEST = "tests/net/gateway/kafka/fetch_sessions_test.ts";
const FOLLOWER_TEST = "tests/net/gateway/kafka/follower_fetch_test.ts";
const READ_AHEAD = "net/service/kafka/partitions/read_ahead.ts";
const READ_AHEAD_TEST = "tests/net/gateway/kafka/read_ahead_test.ts";
const SHARE_FETCH = "net/service/share_groups/share_fetch.ts";
const SHARE_TEST = "tests/net/gateway/kafka/share_records_test.ts";

/** The checks of held records, each with the text that remains without it. */
const READ_AHEAD_CHECKS = {
  offset: ["queue.chunks[0]!.offset === position.offset", "true"],
  stable_offset: ["added.at(-1)!.endOffset > stableOffset", "false"],
  content_version: ["[partition.log.contentVersion, ", "["],
  settings: [", partition.settings", ""],
  partition_limit: ["[bytesMax, ", "["],
  response_limit: ["request.bytesMax, ", ""],
  first_batch_limit: [", request.firstBatchBytesMax", ""],
  consumer: ["Object.values(request.encoder.consumer)", "[] as unknown[]"],
} as const;

export const FETCH_MUTANTS: readonly Mutant[] = [
  ...Object.entries(READ_AHEAD_CHECKS).map(([name, [find, replace]]) =>
    killedBy(READ_AHEAD_TEST, `read_ahead_without_${name}`, {
      file: READ_AHEAD,
      find,
      replace,
    })
  ),
  killedBy(SESSION_TEST, "miss_a_commit_to_an_idle_partition", {
    file: SESSION,
    find: "else this.#activate(this.#idle.get(logId)!);",
    replace: "",
  }),
  killedBy(SESSION_TEST, "let_a_fetch_session_sleep_through_a_commit", {
    file: SESSION,
    find: "this.onActivated?.();",
    replace: "",
  }),
  killedBy(SESSION_TEST, "treat_unread_records_as_idle", {
    file: SESSION,
    find: "read.offset === outcome.endOffset",
    replace: "true",
  }),
  killedBy(SESSION_TEST, "hide_a_revocation_from_a_fetch_session", {
    file: SESSION,
    find: "generation !== this.#generation",
    replace: "false",
  }),
  killedBy(SESSION_TEST, "starve_a_partition_of_a_fetch_session", {
    file: SESSION,
    find: "starved = entry;",
    replace: "",
  }),
  killedBy(SESSION_TEST, "hide_a_trim_from_a_fetch_session", {
    file: "core/replica/stored/pending_entries.ts",
    find: "changedLogs.add(command.id)",
    replace: "void 0",
  }),
  killedBy(FOLLOWER_TEST, "reset_a_consumer_on_a_follower", {
    file: FETCH,
    find: "deferErrorsToLeader(step, replicas!.reason)",
    replace: "step",
  }),
  killedBy(FOLLOWER_TEST, "serve_a_fetch_without_an_epoch_on_a_follower", {
    file: REPLICAS,
    find: "read.epoch === partition.epoch",
    replace: "true",
  }),
  killedBy(FOLLOWER_TEST, "redirect_a_consumer_in_a_loop", {
    file: REPLICAS,
    find: "if (this.#timesMs.has(logId)) return false;",
    replace: "",
  }),
  killedBy(FOLLOWER_TEST, "offload_a_returning_consumer_without_backoff", {
    file: REPLICAS,
    find: "this.#nextPauseMs * PAUSE.factor",
    replace: "this.#nextPauseMs",
  }),
  killedBy(
    "tests/net/agent/kafka_replicas_test.ts",
    "offload_to_a_follower_that_has_not_accepted",
    {
      file: "net/agent/kafka_replicas.ts",
      find: " && willingIds.includes(id)",
      replace: " && willingIds",
    },
  ),
  killedBy(FOLLOWER_TEST, "delay_a_follower_fetch_until_the_next_heartbeat", {
    file: "core/replica/reads/reader.ts",
    find: " || !this.#watchers.isEmpty",
    replace: "",
  }),
  killedBy(
    "tests/net/agent/kafka_replicas_test.ts",
    "redirect_to_a_lagging_follower",
    {
      file: "net/agent/kafka_replicas.ts",
      find: "Math.max(silentMs, lagMs)",
      replace: "silentMs",
    },
  ),
  killedBy(
    "tests/net/gateway/kafka/fetch_test.ts",
    "split_an_entry_to_fill_a_response",
    {
      file: "net/service/kafka/partitions/read_pass.ts",
      find: "this.#isFull ||= this.#isNearlyFull(cursor);",
      replace: "",
    },
  ),
  killedBy(
    "tests/core/bytes/releasable_bytes_test.ts",
    "reuse_a_buffer_that_has_views",
    {
      file: "core/bytes/releasable_bytes.ts",
      find: "push(buffer.transfer())",
      replace: "push(buffer)",
    },
  ),
  killedBy(
    "tests/net/protocol/kafka/output_queue_test.ts",
    "free_a_response_that_a_socket_is_writing",
    {
      file: "net/protocol/kafka/output_queue.ts",
      find: "if (this.#unwrittenView === undefined)",
      replace: "if (true)",
    },
  ),
  killedBy(SHARE_TEST, "deliver_shared_records_on_a_deposed_leader", {
    file: SHARE_FETCH,
    find: "this.#unsent.size > 0 && leaderTerm.reconfirm()",
    replace: "!leaderTerm",
  }),
  killedBy(SHARE_TEST, "lock_shared_records_that_were_not_read", {
    file: SHARE_FETCH,
    find: "{ ...run, endOffset: cursor.offset }",
    replace: "run",
  }),
  killedBy(SHARE_TEST, "acknowledge_a_part_of_a_partition", {
    file: "net/service/share_groups/record_operations.ts",
    find: "results.every(",
    replace: "results.some(",
  }),
  killedBy(SHARE_TEST, "deliver_from_a_queue_that_has_ended", {
    file: SHARE_FETCH,
    find: "if (!delivery.queue.isEnded) ",
    replace: "",
  }),
  killedBy(SHARE_TEST, "drop_the_deliveries_behind_a_queue_that_has_ended", {
    file: SHARE_FETCH,
    find: "if (!delivery.queue.isEnded) ",
    replace: "if (delivery.queue.isEnded) break;\n      ",
  }),
];

function killedBy(file: string, name: string, edit: Edit): Mutant {
  return { name, edits: [edit], killers: [{ kind: "test", file }] };
}
