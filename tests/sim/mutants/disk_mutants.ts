/** Mutants of the handling of failing storage, and of requests that a fault delays. */
import { type Mutant, mutant } from "./mutant.ts";

export const DISK_MUTANTS: readonly Mutant[] = [
  mutant(
    "read_batch_from_older_sample",
    "tests/core/log/read/cold_read_test.ts",
    {
      file: "core/log/read/log_reader.ts",
      find: "(sample?.position ?? 0) < position",
      replace: "false",
    },
  ),
  mutant(
    "ignore_slow_disk_probe",
    "tests/core/replica/loop/disk_probe_test.ts",
    {
      file: "core/replica/loop/disk_probe.ts",
      find: "raft.proposeNoop(nowMs)",
      replace: "undefined",
    },
  ),
  mutant("keep_trim_on_first_agent", "tests/sim/node/broken_node_test.ts", {
    file: "net/client/cluster_admin.ts",
    find: "failsOverToLeader: true",
    replace: "failsOverToLeader: false",
  }),
  mutant(
    "lead_without_usable_manifest",
    "tests/core/replica/packs/replacement_test.ts",
    {
      file: "core/replica/packs/pack_manager.ts",
      find: "leaderPreference.transferToLatestManifest(raft, nowMs)",
      replace: "undefined",
    },
  ),
  mutant(
    "skip_scrub_of_active_segment",
    "tests/core/replica/repair/active_segment_test.ts",
    {
      file: "core/log/recovery/log_repairer.ts",
      find: "if (from > point.index)",
      replace: "if (true)",
    },
  ),
  mutant(
    "skip_damage_of_unsynced_entry",
    "tests/core/log/recovery/log_repairer_test.ts",
    {
      file: "core/log/recovery/recovery_scan.ts",
      find: "range.lastIndex > this.#provenIndex",
      replace: "false",
    },
  ),
  mutant(
    "keep_unreadable_segment_header",
    "tests/core/log/recovery/log_repairer_test.ts",
    {
      file: "core/log/recovery/torn_tail.ts",
      find: "readSegmentHeader(active.file) === undefined",
      replace: "false",
    },
  ),
  mutant(
    "execute_abandoned_request",
    "tests/sim/node/abandoned_request_test.ts",
    {
      file: "net/service/requests/abandoned_calls.ts",
      find: "  await sleep(scheduler, 0);\n",
      replace: "",
    },
  ),
  mutant(
    "execute_abandoned_large_change",
    "tests/net/service/topics/large_changes_test.ts",
    {
      file: "net/service/topics/large_changes.ts",
      find: "throwIfAbandoned(call);",
      replace: "",
    },
  ),
];
