/**
 * The coverage requirements of the node simulator. A batch that never exercises
 * an event gives no evidence about it.
 */

/** Events that a batch of about ten seeds covers. */
export const COMMON_EVENTS: readonly string[] = [
  "blackout",
  "change_join",
  "change_readdress",
  "change_wipe",
  "client_acknowledged",
  "client_consumed",
  "client_outcome_unknown",
  "client_producer_failed",
  "client_tailed",
  "client_read_leader",
  "client_read_linearizable",
  "cold_read",
  "cut",
  "crash",
  "duplication",
  "election",
  "full_disk",
  "gossip_encrypted",
  "bootstrapped a cluster",
  "joined a cluster",
  "leave",
  "loss",
  "link_refused",
  "member failed",
  "member join",
  "member leave",
  "member update",
  "new_machine",
  "packed",
  "partition_both",
  "partition_one",
  "pause",
  "read_leader",
  "read_linearizable",
  "readdress",
  "reader_fenced",
  "reader_lease",
  "reader_waited",
  "refused_disk_full",
  "refused_not_leader",
  "refused_unavailable",
  "reordering",
  "restart",
  "slow_disk",
  "stepped down",
  "transfer",
  "trim",
  "wipe",
];

/** Events that take about a hundred seeds to cover. */
export const RARE_EVENTS: readonly string[] = [
  "another node uses this node's name: give one of them another --node-name",
  "change_leave",
  "change_reap",
  "client_trimmed",
  "erasure_checked",
  "portable_read",
  "tail_damage",
  "unsynced_loss",
  "leave_for_good",
  "leave_of_leader",
];

/** Events that about a hundred seeds with an archive cover. */
export const ARCHIVE_EVENTS: readonly string[] = [
  "store_delete_packs",
  "store_get_packs",
  "store_outage",
  "store_put_manifests",
];
