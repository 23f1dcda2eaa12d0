/** Mutants of the appends to HTTP streams. */
import type { Mutant, TestKiller } from "./mutant.ts";

const APPENDS: TestKiller = {
  kind: "test",
  file: "tests/net/service/streams/stream_appender_test.ts",
};

const DELTAS: TestKiller = {
  kind: "test",
  file: "tests/net/service/streams/state_deltas_test.ts",
};

export const STREAM_MUTANTS: readonly Mutant[] = [
  {
    name: "trim_stream_without_base",
    edits: [{
      file: "core/replica/retention/retention.ts",
      find: "this.#streamBases.appliesTo(logId)",
      replace: "false",
    }],
    killers: [DELTAS],
  },
  {
    name: "expire_stream_without_base",
    edits: [{
      file: "core/replica/retention/retention.ts",
      find: "this.#streamBases.appliesTo(id)",
      replace: "false",
    }],
    killers: [DELTAS],
  },
  {
    name: "expire_stream_after_failed_save",
    edits: [{
      file: "core/replica/retention/stream_base_writer.ts",
      find: "isDamageError(error)",
      replace: "true",
    }],
    killers: [DELTAS],
  },
  {
    name: "extend_trimmed_stream_chain",
    edits: [{
      file: "net/service/streams/stream_tail.ts",
      find: "chain.startOffset >= lowestOffset",
      replace: "true",
    }],
    killers: [DELTAS],
  },
  {
    name: "reject_stream_append_without_barrier",
    edits: [{
      file: "net/service/streams/stream_appender.ts",
      find: "let isCurrent = false;",
      replace: "let isCurrent = true;",
    }],
    killers: [APPENDS],
  },
  {
    name: "propose_stream_batch_at_any_offset",
    edits: [{
      file: "net/service/streams/stream_appender.ts",
      find: "        expectedOffset: endOffset,\n",
      replace: "",
    }],
    killers: [APPENDS],
  },
  {
    name: "ignore_stored_append_token",
    edits: [{
      file: "net/service/streams/append_batch.ts",
      find: "this.#snapshot.findEnd(token) ?? this.#ends.get(token)",
      replace: "this.#ends.get(token)",
    }],
    killers: [APPENDS],
  },
  {
    name: "report_log_end_for_retried_append",
    edits: [{
      file: "net/service/streams/append_batch.ts",
      find: "nextOffset: end, closedAt",
      replace: "closedAt",
    }],
    killers: [APPENDS],
  },
  {
    name: "report_batch_end_for_retried_append",
    edits: [{
      file: "net/service/streams/state_search.ts",
      find: "end - laterCount",
      replace: "end",
    }],
    killers: [APPENDS],
  },
  {
    name: "append_despite_unsearched_records",
    edits: [{
      file: "net/service/streams/append_batch.ts",
      find: "since.offset < tokensFrom",
      replace: "false",
    }],
    killers: [APPENDS],
  },
  {
    name: "append_retry_to_replaced_log",
    edits: [{
      file: "net/service/streams/append_batch.ts",
      find: "append.since?.logId !== this.#snapshot.log.id",
      replace: "append.since === undefined",
    }],
    killers: [APPENDS],
  },
  {
    name: "keep_append_tokens_across_foreign_appends",
    edits: [{
      file: "net/service/streams/state_search.ts",
      find: "hasState || !isComplete",
      replace: "!isComplete",
    }],
    killers: [APPENDS],
  },
  {
    name: "reorder_deferred_produce_requests",
    edits: [{
      file: "net/service/records/produce_pauses.ts",
      find: "pause.deferred.push(",
      replace: "pause.deferred.unshift(",
    }],
    killers: [APPENDS],
  },
  {
    name: "trust_pruned_append_tokens",
    edits: [{
      file: "net/service/streams/stream_tail.ts",
      find: "      this.#tokensFrom = end;\n",
      replace: "",
    }],
    killers: [APPENDS],
  },
];
