/** Mutants of the trusted time, the erasure deadline and the eviction of producers. */
import { type Mutant, mutant } from "./mutant.ts";

const CLOCK = "core/replica/retention/expiry_clock.ts";
const PRODUCERS = "core/cluster/producers/producer_table.ts";
const ERASURE = "core/replica/packs/erasure_progress.ts";
const CLOCK_TEST = "tests/core/replica/retention/expiry_clock_test.ts";
const COMPACTION_TEST = "tests/core/replica/packs/compaction_clock_test.ts";
const ERASURE_TEST = "tests/core/replica/packs/erasure_progress_test.ts";
const PRODUCER_TEST = "tests/core/replica/proposals/producer_limits_test.ts";

export const CLOCK_MUTANTS: readonly Mutant[] = [
  {
    name: "clock_trusts_the_last_append",
    edits: [{
      file: CLOCK,
      find: "if (this.#saved === undefined) {",
      replace: "if (this.#saved === undefined || appendedMs > 0) {",
    }],
    killers: [
      { kind: "test", file: CLOCK_TEST },
      { kind: "seeds", simulator: "replica", storage: "local", seedsMax: 40 },
    ],
  },
  mutant("clock_file_is_ignored", CLOCK_TEST, {
    file: CLOCK,
    find: " ?? this.#readFile()",
    replace: "",
  }),
  mutant(
    "clock_is_missing_from_snapshots",
    "tests/core/cluster/storage/storage_guards_test.ts",
    {
      file: "core/cluster/storage/storage_state.ts",
      find: "this.#clock = section.guards?.clock;",
      replace: "",
    },
  ),
  mutant("future_record_stops_compaction", COMPACTION_TEST, {
    file: "core/pack/compaction/future_times.ts",
    find: "return timeMs > nowMs + CLOCK_SKEW_MAX_MS;",
    replace: "return false;",
  }),
  mutant("future_record_escapes_the_lag", COMPACTION_TEST, {
    file: "core/pack/compaction/future_times.ts",
    find: "Math.min(nowMs, timeMs - errorMs)",
    replace: "0",
  }),
  mutant("erasure_deadline_is_not_replicated", ERASURE_TEST, {
    file: ERASURE,
    find: '{ kind: "extend_erasure", oldest }',
    replace: '{ kind: "erase" }',
  }),
  mutant("erasure_ignores_a_member_that_is_down", ERASURE_TEST, {
    file: ERASURE,
    find: "this.#confirmed.get(id) ?? 0",
    replace: "Infinity",
  }),
  mutant("busy_producers_evict_an_idle_one", PRODUCER_TEST, {
    file: PRODUCERS,
    find: "this.#shortenHistories();",
    replace: "",
  }),
  mutant("fence_expires_with_its_history", PRODUCER_TEST, {
    file: PRODUCERS,
    find:
      "this.#fences.set(key, { lastUsedMs: 0, epoch, recentRequests: [] });",
    replace: "",
  }),
  mutant(
    "large_results_evict_their_requests",
    "tests/core/cluster/atomic_writes_test.ts",
    {
      file: "core/cluster/atomic_writes/atomic_writes.ts",
      find: "this.#discardResults();",
      replace: "",
    },
  ),
];
