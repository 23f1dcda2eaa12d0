/** Mutants that keep a cached value across an event that must invalidate it. */
import { type Mutant, mutant } from "./mutant.ts";

const SESSION = "net/service/kafka/partitions/fetch_session.ts";
const CHUNKS = "net/service/kafka/partitions/shared_chunks.ts";
const CHUNKS_TEST = "tests/net/gateway/kafka/shared_chunks_test.ts";
const PLAN = "net/service/request_plan.ts";
const PLAN_TEST = "tests/net/service/request_plan_test.ts";
const SECTIONS = "core/cluster/sections.ts";
const LOGS = "core/cluster/logs/logs.ts";
const SESSION_TEST = "tests/net/service/kafka/partitions/fetch_session_test.ts";
const LOGS_TEST = "tests/core/cluster/logs/logs_test.ts";
const ENGINE_TEST = "tests/core/log/stale_caches_test.ts";
const MATCHES = "net/service/kafka/consumer_groups/pattern_matches.ts";
const MATCHES_TEST =
  "tests/net/service/kafka/consumer_groups/pattern_matches_test.ts";
const PACKS = "core/replica/packs/local_packs.ts";
const PACKS_TEST = "tests/core/replica/packs/local_packs_test.ts";
const LEDGERS = "net/service/ledger/ledgers.ts";
const READER = "core/replica/reads/reader.ts";
const READER_TEST = "tests/core/replica/reads/stale_reads_test.ts";
const TIMER = "net/service/schedules/schedule_timer.ts";
const TIMER_TEST = "tests/net/service/schedules/schedule_timer_test.ts";

export const CACHE_MUTANTS: readonly Mutant[] = [
  mutant(
    "keep_access_decisions_after_a_snapshot",
    "tests/net/service/access/snapshot_test.ts",
    {
      file: "core/cluster/access/access_state.ts",
      find: "this.#install(source.#store, source.#revision);",
      replace:
        "this.#store = source.#store;\n    this.#revision = source.#revision;",
    },
  ),
  mutant("watch_a_forgotten_partition", SESSION_TEST, {
    file: SESSION,
    find: "        this.#unwatch(entry);\n        this.#active.delete(entry);",
    replace: "        this.#active.delete(entry);",
  }),
  mutant(
    "cache_the_compressed_size_of_a_batch",
    "tests/core/pack/batches_test.ts",
    {
      file: "core/pack/run_sizes.ts",
      find: "SOURCE_BYTES] = getSourceBytes(run);",
      replace: "SOURCE_BYTES] = run.records.length + run.overheadBytes;",
    },
  ),
  mutant(
    "restart_the_timeout_for_a_flapping_agent",
    "tests/net/client/outages_test.ts",
    {
      file: "net/client/outages.ts",
      find: "    this.#reconnectedMs = undefined;\n",
      replace: "",
    },
  ),
  mutant("keep_a_fetch_session_for_another_subject", SESSION_TEST, {
    file: SESSION,
    find: "subject !== this.#subject",
    replace: "false",
  }),
  mutant("keep_a_fetch_session_in_another_term", SESSION_TEST, {
    file: SESSION,
    find: "confirmed !== this.#term",
    replace: "false",
  }),
  mutant("keep_the_plan_after_a_change_of_the_policy", PLAN_TEST, {
    file: PLAN,
    find: "this.host.guard.generation + ",
    replace: "",
  }),
  mutant("keep_the_plan_after_a_command", PLAN_TEST, {
    file: SECTIONS,
    find: "if (mayChangeCatalog(entry.command))",
    replace: "if (false)",
  }),
  mutant("keep_the_plan_after_a_snapshot", PLAN_TEST, {
    file: SECTIONS,
    find: "this.#catalogGeneration += 1;\n    const [state",
    replace: "const [state",
  }),
  mutant("keep_the_plan_after_damage", PLAN_TEST, {
    file: SECTIONS,
    find: "true;\n    this.#catalogGeneration += 1;",
    replace: "true;",
  }),
  mutant("keep_the_plan_for_an_ended_credential", PLAN_TEST, {
    file: PLAN,
    find: "checkCredential(caller);",
    replace: "void 0;",
  }),
  mutant("keep_the_plan_for_an_expired_log", PLAN_TEST, {
    file: PLAN,
    find: "isExpired ? undefined : target",
    replace: "target",
  }),
  mutant("keep_a_fetch_session_after_a_snapshot", SESSION_TEST, {
    file: SESSION,
    find: "if (logId === undefined) this.#activateAll();",
    replace: "if (logId === undefined) return;",
  }),
  mutant("watch_the_partitions_of_a_closed_session", SESSION_TEST, {
    file: SESSION,
    find: "    this.#activateAll();\n    this.#active.clear();",
    replace: "    this.#active.clear();",
  }),
  mutant("keep_name_lookups_after_a_deletion", LOGS_TEST, {
    file: LOGS,
    find: 'releasesName = command.kind === "delete" || ',
    replace: "releasesName = ",
  }),
  mutant("keep_name_lookups_after_a_rename", LOGS_TEST, {
    file: LOGS,
    find: ' || command.kind === "rename"',
    replace: "",
  }),
  mutant("keep_name_lookups_after_a_snapshot", LOGS_TEST, {
    file: LOGS,
    find: "source.#nextId;\n    this.#nameChangeCount += 1;",
    replace: "source.#nextId;",
  }),
  mutant("keep_pattern_matches_after_a_deletion", MATCHES_TEST, {
    file: MATCHES,
    find: "${logs.nameChangeCount} ",
    replace: "",
  }),
  mutant("keep_pattern_matches_after_a_revocation", MATCHES_TEST, {
    file: MATCHES,
    find: " ${guard.generation}",
    replace: "",
  }),
  mutant(
    "keep_the_state_of_a_recreated_stream",
    "tests/net/service/streams/state_cache_test.ts",
    {
      file: "net/service/streams/state_cache.ts",
      find: "entry?.id === id ? entry : undefined",
      replace: "entry",
    },
  ),
  mutant(
    "keep_headers_after_new_metadata",
    "tests/net/protocol/grpc/calls_test.ts",
    {
      file: "net/protocol/grpc/grpc_client.ts",
      find: "metadata.fields();\n    this.#headerCache.clear();",
      replace: "metadata.fields();",
    },
  ),
  mutant(
    "keep_decoded_ids_after_a_fence",
    "tests/core/cluster/transactions/compact_ids_test.ts",
    {
      file: "core/cluster/transactions/compact_ids.ts",
      find: "    this.#cached = undefined;\n",
      replace: "",
    },
  ),
  mutant("keep_cursors_after_a_reset", ENGINE_TEST, {
    file: "core/log/log.ts",
    find: "(start));\n      this.#reader.clearCursors();",
    replace: "(start));",
  }),
  mutant("keep_terms_after_a_truncation", ENGINE_TEST, {
    file: "core/log/read/log_reader.ts",
    find: "    this.#terms.clear();\n",
    replace: "",
  }),
  mutant("keep_large_entries_after_a_truncation", ENGINE_TEST, {
    file: "core/log/read/record_reader.ts",
    find: "    this.#largeEntries.clear();\n",
    replace: "",
  }),
  mutant(
    "keep_windows_after_a_truncation",
    "tests/core/log/read/scattered_entries_test.ts",
    {
      file: "core/log/read/record_reader.ts",
      find: "    this.#scattered.clear();\n",
      replace: "",
    },
  ),
  mutant("share_chunks_after_a_change_of_content", CHUNKS_TEST, {
    file: CHUNKS,
    find: "if (contentVersion === this.#version) return true;",
    replace: "if (this.#version !== undefined) return true;",
  }),
  mutant("share_chunks_after_a_change_of_settings", CHUNKS_TEST, {
    file: CHUNKS,
    find: "entry.settings === partition.settings &&",
    replace: "",
  }),
  mutant("share_compressed_chunks_with_any_consumer", CHUNKS_TEST, {
    file: CHUNKS,
    find: "chunk.hasKeptBatches ?",
    replace: "false ?",
  }),
  mutant("share_chunks_of_an_open_transaction", CHUNKS_TEST, {
    file: CHUNKS,
    find: "chunk.endOffset > log.stableOffset",
    replace: "false",
  }),
  mutant("keep_log_sizes_after_a_reset", ENGINE_TEST, {
    file: "core/log/segment/segment_set.ts",
    find: "this.#gaps.clear();\n    this.logSizeCache.clear();",
    replace: "this.#gaps.clear();",
  }),
  mutant("keep_discarded_blocks", "tests/core/log/read/cold_read_test.ts", {
    file: "core/log/non_blocking_disk.ts",
    find: "if (blocks) this.#shared.cache.invalidate(blocks, WHOLE_FILE);",
    replace: "",
  }),
  mutant(
    "keep_cached_reads_after_a_truncation",
    "tests/core/replica/reads/stale_reads_test.ts",
    {
      file: "core/replica/loop/ready_worker.ts",
      find: "    view.clearCache();\n",
      replace: "",
    },
  ),
  mutant(
    "reuse_a_decoded_name_of_the_same_length",
    "tests/net/rpc/log_messages_test.ts",
    {
      file: "net/rpc/wire_codec.ts",
      find: " || bytes[position + 1 + i] !== code",
      replace: "",
    },
  ),
  mutant(
    "keep_failed_loads_after_a_repair",
    "tests/core/replica/pack_store/pack_storage_test.ts",
    {
      file: "core/replica/pack_store/pack_storage.ts",
      find: "    this.reader.cache.clearFailures();\n",
      replace: "",
    },
  ),
  mutant("keep_pack_usages_after_a_trim", PACKS_TEST, {
    file: PACKS,
    find: " ${offsetSum}`",
    replace: "`",
  }),
  mutant("keep_pack_usages_after_a_deletion", PACKS_TEST, {
    file: PACKS,
    find: " ${logCount} ",
    replace: " ",
  }),
  mutant(
    "keep_key_filters_after_a_restore",
    "tests/cli/commands/backup/ledgers_test.ts",
    {
      file: LEDGERS,
      find: " && this.#state.resetIndex === resetIndex",
      replace: "",
    },
  ),
  {
    name: "keep_key_filters_in_another_term",
    edits: [{
      file: LEDGERS,
      find: "this.#state?.term === term && this.#state.resetIndex",
      replace: "this.#state?.resetIndex",
    }, {
      file: LEDGERS,
      find: 'term.addEventListener("abort", () => this.#state = undefined);',
      replace: "",
    }],
    killers: [{
      kind: "test",
      file: "tests/net/service/ledger/ledgers_test.ts",
      filter: "between two of its terms",
    }],
  },
  mutant("keep_the_content_version_after_a_compaction", READER_TEST, {
    file: READER,
    find: "${this.#manifest.name} ${storage.resetIndex}",
    replace: "${storage.resetIndex}",
  }),
  mutant(
    "keep_the_content_version_after_a_restore",
    "tests/net/gateway/kafka/read_ahead_test.ts",
    {
      file: READER,
      find: " ${storage.resetIndex} ",
      replace: " ",
    },
  ),
  mutant("keep_the_content_version_after_a_truncation", READER_TEST, {
    file: READER,
    find: " ${records.generation}",
    replace: "",
  }),
  mutant("keep_the_index_of_schedules_in_another_term", TIMER_TEST, {
    file: TIMER,
    find: "${replica.term} ",
    replace: "",
  }),
  mutant("keep_the_index_of_schedules_after_a_restore", TIMER_TEST, {
    file: TIMER,
    find: " ${replica.resetIndex}",
    replace: "",
  }),
  mutant(
    "run_the_cached_code_of_another_build",
    "tests/scripts/chunk_archive_test.ts",
    {
      file: "scripts/release/chunk_loader.ts",
      find: ' && source.startsWith(`["${value[0]}",`)',
      replace: "",
    },
  ),
];
