/**
 * Mutants that restore bugs which a simulator found. Any change to a simulator
 * changes what a seed does, so a seed cannot serve as the test of its bug.
 */
import type { Edit, Killer, Mutant } from "./mutant.ts";

const REPLICA = "tests/core/replica";

const STORAGE_MUTANTS: readonly Mutant[] = [
  mutant("seal_a_segment_with_a_failed_append", {
    file: "core/log/recovery/recovery.ts",
    find: "if (mayHaveTornTail) return count;",
    replace: "",
  }, "tests/core/log/recovery/interrupted_roll_test.ts"),
  mutant("truncate_the_log_at_the_excess_of_a_segment", {
    file: "core/log/recovery/recovery.ts",
    find: "damage !== undefined && isAtRecordedEnd(segments, damage)",
    replace: "false",
  }, "tests/core/log/recovery/interrupted_roll_test.ts"),
  mutant("hide_a_torn_tail_before_an_empty_segment", {
    file: "core/log/recovery/recovery.ts",
    find: "next.sizeBytes > SEGMENT_HEADER_BYTES &&",
    replace: "",
  }, "tests/core/log/recovery/interrupted_roll_test.ts"),
  mutant("keep_padding_before_a_torn_header", {
    file: "core/log/segment/segment_files.ts",
    find: "recovered[i + 1]?.header",
    replace: "segments[i + 1]?.header",
  }, "tests/core/log/segment/padding_test.ts"),
  mutant("write_a_backup_that_a_trim_has_overtaken", {
    file: "cli/commands/backup/take_backup.ts",
    find: "writtenEnd === undefined || writtenEnd >= nextOffset",
    replace: "true",
  }, "tests/cli/commands/backup/take_backup_test.ts"),
  mutant("sync_restores_the_durable_index_after_a_truncation", {
    file: "core/log/log_writer.ts",
    find: "if (resetCount !== this.#resetCount) return;",
    replace: "",
  }, "tests/core/log/truncate_crash_test.ts"),
  mutant("torn_commit_hint_hides_the_saved_commit_index", {
    file: "core/replica/stored/state_file.ts",
    find: "Math.max(slot.commitIndex, readCommitHint(file))",
    replace: "readCommitHint(file)",
  }, `${REPLICA}/stored/state_file_test.ts`),
  mutant("keep_segments_that_the_base_covers", {
    file: "core/replica/retention/segment_reclaimer.ts",
    find: "    if (log.firstIndex > index) return;\n",
    replace: "    if (log.firstIndex > 0) return;\n",
  }, `${REPLICA}/retention/segment_drop_test.ts`),
  mutant("keep_a_dead_segment_whose_successor_is_not_durable", {
    file: "core/replica/retention/segment_reclaimer.ts",
    find: "successor durable.\n    await log.sync();\n",
    replace: "successor durable.\n",
  }, `${REPLICA}/retention/segment_drop_test.ts`),
  mutant("wait_for_a_truncated_entry_forever", {
    file: "core/replica/stored/pending_entries.ts",
    find: "previousTerm) this.#failSupersededWaiters();",
    replace: "Infinity) this.#failSupersededWaiters();",
  }, `${REPLICA}/stored/pending_entries_test.ts`),
  mutant("snapshot_on_a_full_disk_stops_the_node", {
    file: "core/replica/disk_space.ts",
    find: 'if (!isProglogError(error, "disk_full")) throw error;\n      }',
    replace: "throw error;\n      }",
  }, `${REPLICA}/snapshot_test.ts`),
  mutant("sole_voter_with_a_full_disk_serves_stale_reads", {
    file: "core/replica/sole_voter_readiness.ts",
    find: "pendingEntries.applied.index >= log.lastIndex && this.#isSoleVoter",
    replace: "this.#isSoleVoter",
  }, `${REPLICA}/disk_failure_test.ts`),
  mutant("bootstrap_on_a_full_disk_stops_the_node", {
    file: "core/replica/loop/replica_loop.ts",
    find: "if (!isProglogError(error)) throw error;",
    replace: "throw error;",
  }, `${REPLICA}/bootstrap_test.ts`),
];

const PACK_MUTANTS: readonly Mutant[] = [
  mutant("packer_sleeps_after_a_majority_has_caught_up", {
    file: "core/replica/packs/pack_manager.ts",
    find: "this.#packer.hasMajorityCaughtUp ||",
    replace: "",
  }, `${REPLICA}/packs/packer_test.ts`),
  mutant("deposed_leader_keeps_the_packs_of_its_last_job", {
    file: "core/replica/packs/pack_manager.ts",
    find: "this.#failedJobTerm = term;",
    replace: "",
  }, `${REPLICA}/packs/failed_job_test.ts`),
  mutant("report_dead_packs_as_damaged_during_their_removal", {
    file: "core/replica/packs/local_packs.ts",
    find: "storage.removedDead = names;\n    await this.#remove(added);",
    replace: "await this.#remove(added);\n    storage.removedDead = names;",
  }, `${REPLICA}/pack_recovery_test.ts`),
  mutant("measure_the_packs_of_a_snapshot_against_the_older_state", {
    file: "core/replica/packs/local_packs.ts",
    find: "if (installer.isResetting) return this.#usages;",
    replace: "",
  }, `${REPLICA}/pack_recovery_test.ts`),
  mutant("keep_a_repaired_pack_that_has_become_obsolete", {
    file: "core/replica/packs/local_packs.ts",
    find: "if (isObsolete) await this.#remove([pack.name]);",
    replace: "",
  }, {
    kind: "test",
    file: `${REPLICA}/pack_recovery_test.ts`,
    filter: "while it was copied",
  }),
  mutant("report_a_dead_pack_as_lost_while_the_state_is_behind", {
    file: "core/replica/pack_store/pack_storage.ts",
    find: "sections.storage.published.name < manifests.current.name &&",
    replace: "false &&",
  }, `${REPLICA}/pack_store/pack_storage_test.ts`),
  mutant("never_repeat_a_lost_chunk_request", {
    file: "core/replica/packs/chunk_requests.ts",
    find: "isResponsive && request.response === undefined",
    replace: "false",
  }, `${REPLICA}/packs/chunk_requests_test.ts`),
  mutant("wait_for_a_stopped_peer_during_a_copy", {
    file: "core/replica/packs/peer_files.ts",
    find: "if (peer !== this.#leaderId) await this.#probe(peer, name);",
    replace: "",
  }, `${REPLICA}/packs/manifest_installer_test.ts`),
  mutant("keep_copying_from_a_follower", {
    file: "core/replica/packs/peer_files.ts",
    find: "[leaderId, this.#preferredPeer]",
    replace: "[this.#preferredPeer, leaderId]",
  }, `${REPLICA}/packs/peer_files_test.ts`),
  mutant("back_off_while_jobs_replace_the_files_of_a_snapshot", {
    file: "core/replica/packs/pack_manager.ts",
    find: "if (isCopyFailure && this.#needsSnapshot) return true;",
    replace: "",
  }, `${REPLICA}/packs/manifest_installer_test.ts`),
  mutant("delay_an_installation_while_its_packs_are_swept", {
    file: "core/replica/packs/pack_manager.ts",
    find: 'this.#manifestInstaller.isDue && error.code !== "corrupt"',
    replace: "false",
  }, `${REPLICA}/packs/manifest_installer_test.ts`),
];

const DAMAGE_MUTANTS: readonly Mutant[] = [
  mutant("locate_records_by_a_state_that_damage_made_stale", {
    file: "core/replica/reads/reader.ts",
    find: "log.records.read(isSuspended ? query : boundedQuery)",
    replace: "log.records.read(boundedQuery)",
  }, `${REPLICA}/repair/hidden_entries_test.ts`),
  mutant("trim_treats_damaged_records_as_dead", {
    file: "core/replica/retention/retention.ts",
    find: "mayBeDamaged && !isReadable(log, query)",
    replace: "false",
  }, `${REPLICA}/repair/hidden_entries_test.ts`),
  mutant("treat_records_after_damage_as_dead", {
    file: "core/replica/retention/segment_reclaimer.ts",
    find: "if (sections.isSuspended) {\n      return this.#isDamageObsolete",
    replace: "if (false) {\n      return this.#isDamageObsolete",
  }, `${REPLICA}/repair/suspended_commands_test.ts`),
  mutant("skip_commands_after_a_damaged_entry_is_truncated", {
    file: "core/replica/repair/unreplayed_ranges.ts",
    find: "Math.min(lastIndex, log.lastIndex) <= index",
    replace: "lastIndex <= index",
  }, `${REPLICA}/repair/hidden_entries_test.ts`),
  mutant("follower_drops_damage_as_the_only_voter", {
    file: "core/replica/repair/repair.ts",
    find: "const isAlone = leaderId === id &&",
    replace: "const isAlone =",
  }, `${REPLICA}/repair/hidden_entries_test.ts`),
  mutant("wait_for_the_repair_of_uncommitted_entries", {
    file: "core/raft/follower.ts",
    find: "if (isTermUnknown(entries.lastIndex)) return false;",
    replace: "if (entries.lastIndex > 0) return false;",
  }, `${REPLICA}/repair/hidden_entries_test.ts`),
  mutant("serve_a_deleted_log_after_damage", {
    file: "core/cluster/logs/logs.ts",
    find: 'decoded?.kind !== "trim" && decoded?.kind !== "delete"',
    replace: 'decoded?.kind !== "trim"',
  }, `${REPLICA}/repair/suspended_commands_test.ts`),
];

const RAFT_MUTANTS: readonly Mutant[] = [
  mutant("removed_leader_cannot_be_reelected", {
    file: "core/raft/election.ts",
    find: "previous !== undefined && latest.index > state.commitIndex &&",
    replace: "false &&",
  }, "tests/core/raft/scenario_test.ts"),
  mutant("stall_after_a_lost_window_and_a_trim", {
    file: "core/raft/replication.ts",
    find:
      "if (startSnapshotIfBehind(state, to, progress)) return;\n  const last",
    replace:
      "if (progress.nextIndex <= state.entries.start.index) return;\n  const last",
  }, "tests/core/raft/scenario_test.ts"),
  mutant("never_probe_a_follower_whose_snapshot_is_withheld", {
    file: "core/raft/leader.ts",
    find: "probeSnapshotStart(state, progress, message);",
    replace: "",
  }, "tests/core/raft/scenario_test.ts"),
  mutant("deposed_leader_rejects_a_valid_sequence", {
    file: "core/replica/proposals/proposals.ts",
    find: '  "conflict",\n  "out_of_order",\n',
    replace: '  "conflict",\n',
  }, `${REPLICA}/failover_test.ts`),
  mutant("lose_a_vote_during_bootstrap", {
    file: "core/replica/bootstrap.ts",
    find: "loop.pauseRaft();",
    replace: "",
  }, `${REPLICA}/bootstrap_test.ts`),
  mutant("skip_syncs_after_a_bootstrap", {
    file: "core/replica/bootstrap.ts",
    find: "        readyNumber,\n",
    replace: "",
  }, `${REPLICA}/bootstrap_test.ts`),
  mutant("bootstrap_waits_to_be_the_only_voter", {
    file: "core/replica/sole_voter_readiness.ts",
    find: "!isCommitted && !isStuck && this.#isSoleVoter",
    replace: "!isCommitted && !isStuck",
  }, `${REPLICA}/sole_voter_readiness_test.ts`),
];

const NODE_MUTANTS: readonly Mutant[] = [
  mutant("leader_keeps_its_own_former_id_as_a_voter", {
    file: "core/membership/reconcile.ts",
    find: "node.id === context.raft.id || ",
    replace: "",
  }, "tests/core/membership/reconcile_test.ts"),
  mutant("idle_producer_uses_up_its_timeout", {
    file: "net/client/producer.ts",
    find: "        if (this.#unacknowledged.length === 0) {",
    replace: "        if (false) {",
  }, "tests/net/client/reconnect_test.ts"),
  mutant("write_stays_on_a_follower_that_cannot_forward", {
    file: "net/client/routing.ts",
    find:
      '    else if (kind === "write") await this.#returnToLeader(address);\n',
    replace: "",
  }, "tests/net/client/routing_test.ts"),
  mutant("client_keeps_asking_a_node_that_names_a_former_leader", {
    file: "net/client/routing.ts",
    find: "this.#lastResponder = address;",
    replace: "",
  }, "tests/net/client/routing_test.ts"),
  mutant("kafka_metadata_keeps_naming_a_former_leader", {
    file: "net/agent/kafka_part.ts",
    find: "hasLeaderLink && !replica.isLeaderSilent",
    replace: "hasLeaderLink",
  }, "tests/sim/node/former_leader_test.ts"),
  mutant("stale_claim_hides_a_missed_redelivery", {
    file: "net/service/queues/leader_queue.ts",
    find: "this.#claims.matchesAssignment(name, job)",
    replace: "true",
  }, "tests/net/service/queues/leader_queue_test.ts"),
  mutant("suspicion_restarts_the_reservation_of_a_name", {
    file: "core/swim/apply_claims.ts",
    find: "Math.min(member.deadSinceMs, state.nowMs)",
    replace: "state.nowMs",
  }, "tests/core/swim/scenario_test.ts"),
  mutant("gossip_conflicting_claims_in_a_loop", {
    file: "core/swim/address_changes.ts",
    find: "state.nowMs - known.conflictNotifiedAtMs < probeIntervalMs",
    replace: "false",
  }, "tests/core/swim/address_changes_test.ts"),
  mutant("treat_a_moved_node_as_a_name_conflict", {
    file: "core/swim/address_changes.ts",
    find: "if (isSameNode) return alive.incarnation > known.incarnation;",
    replace: "",
  }, "tests/core/swim/address_changes_test.ts"),
  mutant("report_no_update_for_a_new_address", {
    file: "core/swim/apply_claims.ts",
    find: "const hasChanged = hasOtherAddress(member, alive) ||",
    replace: "const hasChanged =",
  }, "tests/core/swim/address_changes_test.ts"),
  mutant("waiting_node_stops_announcing_its_name", {
    file: "net/agent/gossip_part.ts",
    find: "node.exchangeState();",
    replace: "{}",
  }, "tests/net/agent/gossip_part_test.ts"),
  mutant("waiting_node_rarely_contacts_its_seeds", {
    file: "net/agent/gossip_part.ts",
    find: "INTERVALS_PER_SEED_ROUND_WHILE_WAITING = 2;",
    replace: "INTERVALS_PER_SEED_ROUND_WHILE_WAITING = 15;",
  }, {
    kind: "test",
    file: "tests/sim/node/membership_test.ts",
    filter: "unresponsive seeds",
  }),
  mutant("forget_the_first_voters_on_restart", {
    file: "net/agent/cluster/cluster_bootstrap.ts",
    find: "...listMissingVoters(choice, members, readAtMs)",
    replace: "",
  }, "tests/net/agent/cluster/cluster_bootstrap_test.ts"),
  mutant("added_node_generates_a_cluster_id", {
    file: "net/agent/cluster/bootstrap_rules.ts",
    find: "configurationIndex === BOOTSTRAP_INDEX",
    replace: "true",
  }, "tests/net/agent/cluster/bootstrap_rules_test.ts"),
  mutant("founder_that_crashed_early_gets_no_cluster_id", {
    file: "net/agent/cluster/bootstrap_rules.ts",
    find: 'isNew ? "bootstrapped" : "unknown"',
    replace: '"unknown"',
  }, "tests/net/agent/cluster/bootstrap_rules_test.ts"),
  mutant("initial_voters_wait_for_the_id_of_a_dead_founder", {
    file: "net/agent/cluster/cluster_bootstrap.ts",
    find: "replica.bootstrap(members, createdMs)",
    replace: "replica.bootstrap(members)",
  }, {
    kind: "test",
    file: "tests/sim/node/membership_test.ts",
    filter: "fails before gossip delivers it",
  }),
  mutant("exit_if_the_cluster_id_does_not_fit_on_the_disk", {
    file: "net/agent/cluster/cluster_id_adoption.ts",
    find: 'if (!isProglogError(error, "disk_full")) throw error;',
    replace: "if (isProglogError(error)) throw error;",
  }, {
    kind: "test",
    file: "tests/sim/node/membership_test.ts",
    filter: "full disks have space again",
  }),
  mutant("read_any_number_of_segments_for_one_append", {
    file: "core/replica/stored/log_view.ts",
    find: " && count < readsMax",
    replace: "",
  }, "tests/core/replica/stored/log_view_test.ts"),
  mutant("new_leader_generates_a_second_cluster_id", {
    file: "net/agent/cluster/cluster_id_adoption.ts",
    find: "return this.#startMissingIdTimer();",
    replace: "return await this.#storeNewId();",
  }, {
    kind: "test",
    file: "tests/sim/node/membership_test.ts",
    filter: "generates no second one",
  }),
  mutant("client_waits_for_each_unresponsive_server", {
    file: "net/client/connections.ts",
    find: "await Promise.race([pending, hedgeDelay.promise]);",
    replace: "await pending;",
  }, "tests/net/client/routing_test.ts"),
  mutant("client_keeps_a_dead_connection", {
    file: "net/client/routing.ts",
    find: "if (connection.client.lastReceivedMs >= sentMs) throw error;",
    replace: "throw error;",
  }, {
    kind: "test",
    file: "tests/net/client/routing_test.ts",
    filter: "dials a server again",
  }),
  mutant("retry_a_consistent_read_on_followers_only", {
    file: "net/client/consumer.ts",
    find: 'attemptStartOffset ? preferredKind : "write";',
    replace: "attemptStartOffset ? preferredKind : kind;",
  }, {
    kind: "test",
    file: "tests/net/client/routing_test.ts",
    filter: "falls back to the leader",
  }),
  mutant("retry_a_lookup_on_followers_only", {
    file: "net/client/unary_caller.ts",
    find: "retry.getNextKind(kind)",
    replace: "kind",
  }, {
    kind: "test",
    file: "tests/net/client/routing_test.ts",
    filter: "is retried on the leader",
  }),
  mutant("restarted_member_stays_leaving", {
    file: "core/swim/serf/serf_members.ts",
    find: "if (isLeaveOverdue(context, member))",
    replace: "if (false)",
  }, "tests/core/swim/leave_intent_test.ts"),
  mutant("sync_after_a_failover_fails_with_a_protocol_error", {
    file: "core/kafka/group_machine.ts",
    find:
      'if (this.#state === "PreparingRebalance") return "rebalance_in_progress";\n    if (\n',
    replace: "if (\n",
  }, "tests/core/kafka/group_machine_test.ts"),
  mutant("deposed_leader_rejects_a_commit_beyond_its_log", {
    file: "net/service/cursors/subscribe.ts",
    find: "await leaderBarrier(raftGroup, call);",
    replace: "",
  }, "tests/net/service/cursors/subscribe_test.ts"),
  mutant("report_a_job_before_its_record_is_published", {
    file: "net/service/queues/jobs/job_ids.ts",
    find: "await waitForPublication(raftGroup, [job.logId], call);",
    replace: "",
  }, "tests/net/service/atomic_writes/new_jobs_test.ts"),
  mutant("reconnecting_consumer_fails_every_fetch", {
    file: "net/gateway/kafka/workarounds/kafkajs.ts",
    find: "if (failed?.isDisconnected) return false;",
    replace: "",
  }, "tests/sim/node/kafka_transfer_test.ts"),
];

export const SEED_MUTANTS: readonly Mutant[] = [
  ...STORAGE_MUTANTS,
  ...PACK_MUTANTS,
  ...DAMAGE_MUTANTS,
  ...RAFT_MUTANTS,
  ...NODE_MUTANTS,
];

/** Returns a mutant with one edit. A string names the test file that kills it. */
function mutant(name: string, edit: Edit, killer: Killer | string): Mutant {
  return {
    name,
    edits: [edit],
    killers: [
      typeof killer === "string" ? { kind: "test", file: killer } : killer,
    ],
  };
}
