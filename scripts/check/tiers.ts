/**
 * Assigns each test file to a tier. test_plan.ts turns the tiers into steps.
 *
 * - "test" needs only Deno and npm packages. Its budget is 5 minutes on two
 *   cores.
 * - "ci" needs other programs, root and the git history. With the installation
 *   and the first tier, it takes about 30 minutes.
 * - "ecosystem" runs third-party applications and test suites.
 * - "soak" has no budget. Its task also repeats the other tiers, with other
 *   seeds, all releases and tests of full size.
 */
import { globSync } from "node:fs";
import { join, matchesGlob } from "node:path";

const ROOT = join(import.meta.dirname ?? ".", "..", "..");

/** The tiers, from the fastest to the slowest. */
export const TIERS = ["test", "ci", "ecosystem", "soak"] as const;

/** The name of a tier. */
export type Tier = typeof TIERS[number];

/** The tiers that `.ci/run` runs. */
export const GATE_TIERS: readonly Tier[] = ["test", "ci"];

/**
 * The folders whose unit tests share a process, with the slowest first. A file
 * belongs to the innermost folder that contains it, and is in the tier "test" unless
 * it is listed in `PROCESS_TESTS`.
 */
export const UNIT_GROUPS: readonly string[] = [
  "tests/cli",
  "tests/cli/commands/backup",
  "tests/cli/commands/copy",
  "tests/core/replica",
  "tests/sim/node",
  "tests/net/service",
  "tests/net/client",
  "tests/net/gateway",
  "tests/net",
  "tests/sim",
  "tests/core",
  "tests/scripts",
  "tests/certs",
  "tests/bench",
  "tests/long_run",
];

/**
 * The unit tests that take two seconds of CPU time or more at their smallest size. They
 * are in the tier "ci".
 */
const SLOW_UNIT_TESTS: readonly string[] = [
  // Tests that fill a limit at its real size.
  "tests/{core,net,sim}/**/*_at_limit_test.ts",
  // Tables of every command, operation or fault.
  "tests/cli/commands/{access/commands,topics/all_commands}_test.ts",
  "tests/cli/commands/records/follow/follow_rotation_test.ts",
  "tests/cli/options/all_inputs_test.ts",
  "tests/core/replica/{full_disk_recovery,repair/lost_effects}_test.ts",
  "tests/net/agent/shared_tables_test.ts",
  "tests/net/gateway/kafka/topic_settings_test.ts",
  "tests/net/service/{access/{expired_rules,operations},special_values}_test.ts",
  // Bounds on work, reads and memory under a large load.
  "tests/core/log/read/{cold_read,read_amplification}_test.ts",
  "tests/core/pack/manifest_parts_test.ts",
  "tests/core/replica/{retention/bytes_read,stored/state_turns}_test.ts",
  "tests/net/agent/{lag_metrics,turn_work}_test.ts",
  "tests/net/gateway/grpc/many_streams_test.ts",
  "tests/net/{protocol/grpc/stalled_streams,transport/pooled_buffers}_test.ts",
  // Long scenarios.
  "tests/cli/commands/{backup,copy}/**/*_test.ts",
  "tests/cli/commands/storage/storage_test.ts",
  "tests/core/archive/{inspection,ownership_evidence}_test.ts",
  "tests/core/replica/packs/{failed_job,intake_controller,replacement}_test.ts",
  "tests/sim/node/*_test.ts",
  // Further seeds of the simulators.
  "tests/sim/{groups,groups/consumer_protocol,raft}/simulation_test.ts",
  "tests/sim/{queue/queue_sim,swim/gossip_sim}_test.ts",
  // Files with many cases, or with long ones.
  "tests/cli/limits_test.ts",
  "tests/cli/commands/access/{filtered_listings,schedules}_test.ts",
  "tests/cli/commands/cluster/cluster_commands_test.ts",
  "tests/cli/commands/monitor/{archive_outage,change_explanations,partial_checks,reader_notices}_test.ts",
  "tests/cli/commands/queues/job_ids_test.ts",
  "tests/cli/commands/records/schemas_test.ts",
  "tests/cli/commands/security/{certs,renewal}_test.ts",
  "tests/cli/commands/topics/{readers,repeated_changes}_test.ts",
  "tests/cli/commands/transactions/log_ends_test.ts",
  "tests/cli/shared/{cluster_snapshot,cluster_time,command_trace,node_machine_clock,wrong_leader_ages}_test.ts",
  "tests/core/archive/{ownership,sweep}_test.ts",
  "tests/core/cluster/topics/topics_test.ts",
  "tests/core/cluster/transactions/transactions_test.ts",
  "tests/core/kafka/assignors/assign_test.ts",
  "tests/core/log/{crash_history,damage,disk_failure,many_logs}_test.ts",
  "tests/core/log/index/{entry_summaries,index_file}_test.ts",
  "tests/core/log/read/scattered_entries_test.ts",
  "tests/core/log/recovery/log_repairer_test.ts",
  "tests/core/log/segment/padding_test.ts",
  "tests/core/pack/{compaction,pack_reader}_test.ts",
  "tests/core/raft/bad_network_test.ts",
  "tests/core/replica/forced_election_test.ts",
  "tests/core/replica/packs/transactions_test.ts",
  "tests/core/replica/tasks/stalls_test.ts",
  "tests/net/agent/{call_traces,kafka_part}_test.ts",
  "tests/net/auth/rotate_ca_test.ts",
  "tests/net/client/{combined_calls,job_answers,job_queue,job_races,stopping,subscription_outages,work_lifecycle}_test.ts",
  "tests/net/client/resumable/store_test.ts",
  "tests/net/gateway/connect/tokens_test.ts",
  "tests/net/gateway/kafka/offsets_test.ts",
  "tests/net/service/transactional_logs_test.ts",
  "tests/net/service/access/{changes,revocation}_test.ts",
  "tests/net/service/kafka/consumer_groups/consumer_protocol_test.ts",
  "tests/net/service/ledger/full_disk_test.ts",
  "tests/net/service/limits/subject_limits_test.ts",
  "tests/net/service/queues/{dead_jobs,dead_letters,many_queues}_test.ts",
  "tests/net/service/queues/erasure/result_erasure_test.ts",
  "tests/net/service/records/import_batches_test.ts",
  "tests/net/service/streams/{state_deltas,stream_appender}_test.ts",
  "tests/net/transport/{http_port,listener}_test.ts",
  "tests/net/transport/peer/{peer_frame,peer_links}_test.ts",
  "tests/net/transport/tls/{failed_handshakes,trust}_test.ts",
];

/** The other files of the tier "ci" that take over a minute, with the slowest first. */
const SLOW_PROCESS_TESTS: readonly string[] = [
  "tests/formats/formats_test.ts",
  "tests/compat/upgrade_test.ts",
  "tests/interop/{kafka_restarts,tutorial}_test.ts",
  "tests/e2e/{console,invite,runbook}_test.ts",
  "tests/{combinations/combinations,loops/table}_test.ts",
  "tests/interop/differential/differential_test.ts",
  "tests/e2e/{command_line,ledger_recovery,runbook_{recovery,routine},work_queue}_test.ts",
  "tests/interop/npm_package_test.ts",
];

/**
 * The test files that each run in a process of their own, by tier. A file
 * belongs to the first entry that matches it, and the files of a tier start in
 * the order of the entries.
 */
const PROCESS_TESTS: readonly { tier: Tier; pattern: string }[] = [
  // The main guarantees: kill -9, the archive, Kafka and TLS.
  {
    tier: "test",
    pattern: "tests/e2e/{cluster_kill,archive_kafka,security}_test.ts",
  },
  // Endurance runs, which look for leaks over thousands of connections.
  {
    tier: "soak",
    pattern: "tests/interop/{endurance,http1_endurance}_test.ts",
  },
  // The timeouts of real clients. Unit tests and the simulator cover follower fetches.
  { tier: "soak", pattern: "tests/interop/kafka_{offload,rack}_test.ts" },
  // The tier "ci" writes, verifies and restores an archive in an S3 store.
  { tier: "soak", pattern: "tests/e2e/archive{,_drill}_test.ts" },
  // The tier "ci" runs invitations, repairs and upgrades in separate tests.
  { tier: "soak", pattern: "tests/e2e/three_machines_test.ts" },
  // Further faults of real agents. The simulators inject the same faults, and the
  // earlier tiers kill, pause and partition real agents: see cluster_kill_test.ts,
  // kafka_restarts_test.ts and cluster_partition_test.ts.
  {
    tier: "soak",
    pattern:
      "tests/e2e/{cluster_{degraded_disk,identity,moves,restart},five_node_kill,full_cluster,many_logs}_test.ts",
  },
  {
    tier: "soak",
    pattern: "tests/{e2e/{cluster_pause,crash},interop/kafka_pressure}_test.ts",
  },
  // Membership and health. e2e/runbook_test.ts transfers leadership, checks health,
  // and removes and replaces a node. sim/node/{identity,membership}_test.ts copy,
  // wipe and move nodes, and the replica simulator resets lagging followers.
  {
    tier: "soak",
    pattern: "tests/e2e/cluster_{health,members,recipes,reference}_test.ts",
  },
  // net/agent/cluster/cluster_bootstrap_test.ts forms clusters with --bootstrap-expect.
  { tier: "soak", pattern: "tests/e2e/bootstrap_expect_test.ts" },
  // e2e/invite_test.ts joins separate machines, and
  // net/agent/choose_addresses_test.ts covers the choice of addresses.
  { tier: "soak", pattern: "tests/e2e/join_test.ts" },
  // Recoveries. e2e/runbook{,_recovery}_test.ts repair damage, recover a lost majority
  // and restore a backup, and core/replica/{blocked,forced}_election_test.ts force
  // elections.
  {
    tier: "soak",
    pattern: "tests/e2e/{damage,disaster_recovery,forced_election}_test.ts",
  },
  // e2e/{archive_copy,restore_procedure}_test.ts follow the procedures for a copy and
  // a restore, and core/archive/inspection_test.ts frees a full store.
  { tier: "soak", pattern: "tests/e2e/archive_procedures_test.ts" },
  // e2e/disk_full_test.ts fills a real disk, and core/replica/full_disk_recovery_test.ts
  // and core/membership/disk_health_test.ts cover clusters.
  { tier: "soak", pattern: "tests/e2e/{cluster_disk_full,low_disk}_test.ts" },
  // tests/combinations and tests/loops restart the same commands, and
  // cli/commands/copy/*_test.ts resume a copy.
  { tier: "soak", pattern: "tests/e2e/{copy,cursors}_test.ts" },
  // interop/tutorial_test.ts runs `proglog dev`, and kills its agents.
  { tier: "soak", pattern: "tests/e2e/dev_test.ts" },
  // net/protocol/grpc/stalled_streams_test.ts bounds the memory of stalled readers.
  { tier: "soak", pattern: "tests/e2e/reader_memory_test.ts" },
  // Less common networks. The tier "ci" follows the invitations of the manual.
  { tier: "soak", pattern: "tests/e2e/invite_networks_test.ts" },
  // The chart on Kubernetes controllers. The tier "ci" tests its templates.
  { tier: "soak", pattern: "tests/e2e/kubernetes{,_console,_restore}_test.ts" },
  // Repeated builds. The tier "ci" installs and runs the executable and the npm
  // packages once.
  { tier: "soak", pattern: "tests/interop/{npm_git,release}_test.ts" },
  // Publishes a release to registries on loopback, and installs it from them.
  { tier: "soak", pattern: "tests/interop/publish_test.ts" },
  // Third-party frameworks and a conformance suite.
  {
    tier: "ecosystem",
    pattern: "tests/interop/{durable_streams,kafka_frameworks}_test.ts",
  },
  // Long scenarios of third-party programs. The tier "ci" has shorter tests with
  // the same libraries, and compares the protocol with Apache Kafka.
  {
    tier: "ecosystem",
    pattern:
      "tests/interop/{clients_page,kafka_consumer_protocol,mirror_maker,transfers}_test.ts",
  },
  // A migration from Apache Kafka. cli/commands/copy/kafka and tests/loops copy from
  // the Kafka port of a second cluster, which the tier "ci" compares with Apache Kafka.
  { tier: "ecosystem", pattern: "tests/interop/kafka_migration_test.ts" },
  // Kafka's authorizer. net/gateway/kafka/acls_test.ts manages ACLs, and
  // net/service/access/operations_test.ts checks the permissions of every API.
  { tier: "ecosystem", pattern: "tests/interop/differential/acls_test.ts" },
  // Kills at a high rate of records. interop/kafka_restarts_test.ts checks the records
  // of the same library through a kill, and the group simulator crashes consumers.
  { tier: "ecosystem", pattern: "tests/interop/kafka_failover_test.ts" },
  // Fixed seeds that reach every common event, or that clone disks. The first tier
  // runs the same simulators with fewer seeds.
  { tier: "soak", pattern: "tests/sim/{node,replica}/*_simulation_test.ts" },
  // The slowest files start first, so that no core is idle at the end.
  ...[...SLOW_PROCESS_TESTS, ...SLOW_UNIT_TESTS].map((pattern) => ({
    tier: "ci" as const,
    pattern,
  })),
  {
    tier: "ci",
    pattern:
      "tests/{combinations,compat,e2e,formats,host,interop,loops}/**/*_test.ts",
  },
  // Builds the bundle.
  { tier: "ci", pattern: "tests/scripts/bundle_test.ts" },
  // Checks that a hostile client or server cannot bypass security.
  {
    tier: "ci",
    pattern:
      "tests/attacks/{forged_servers,identities,planted_cache,raft_frames,smuggled_requests,tls_resumption,weak_tls}_test.ts",
  },
  { tier: "ecosystem", pattern: "tests/ecosystem/*_test.ts" },
  // Floods, fuzzers and fault campaigns. Each needs the whole machine.
  { tier: "soak", pattern: "tests/{attacks,campaign}/**/*_test.ts" },
];

/** Lists the test files of a tier, relative to the repository. */
export function listTests(tier: Tier): string[] {
  const unitTests = tier === "test"
    ? UNIT_GROUPS.flatMap((group) => listUnitTests(group))
    : [];
  return [...unitTests, ...listProcessTests(tier)];
}

/** Lists the files of a group of unit tests in some tiers. An unknown group has none. */
export function listUnitTests(
  group: string,
  tiers: readonly Tier[] = ["test"],
): string[] {
  const assigned = assignProcessTests();
  return glob(`${group}/**/*_test.ts`).filter((file) =>
    findUnitGroup(file) === group &&
    tiers.includes(assigned.get(file) ?? "test")
  );
}

/**
 * Returns the innermost group that contains a file. Groups must not share a process,
 * because some fixtures add checks to the product's classes.
 */
export function findUnitGroup(file: string): string | undefined {
  return UNIT_GROUPS.filter((group) => file.startsWith(`${group}/`))
    .sort((a, b) => b.length - a.length)[0];
}

/** Lists the files of a tier that each run in a process of their own. */
export function listProcessTests(tier: Tier): string[] {
  const tiers = assignProcessTests();
  return [...tiers.keys()].filter((file) => tiers.get(file) === tier);
}

/** Reports whether a file takes so long that it shares its process with no other. */
export function isSlowProcessTest(file: string): boolean {
  return SLOW_PROCESS_TESTS.some((pattern) => matchesGlob(file, pattern));
}

/** The result of `assignProcessTests`, whose globs read many directories. */
let cachedTiers: ReadonlyMap<string, Tier> | undefined;

/** Returns the tier of each file of `PROCESS_TESTS`, in the order of the entries. */
function assignProcessTests(): ReadonlyMap<string, Tier> {
  if (cachedTiers !== undefined) return cachedTiers;
  const tiers = new Map<string, Tier>();
  for (const entry of PROCESS_TESTS) {
    for (const file of glob(entry.pattern)) {
      if (!tiers.has(file)) tiers.set(file, entry.tier);
    }
  }
  cachedTiers = tiers;
  return tiers;
}

function glob(pattern: string): string[] {
  return globSync(pattern, { cwd: ROOT }).sort();
}
