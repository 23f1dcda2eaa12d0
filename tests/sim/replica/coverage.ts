/**
 * The events around packs that a batch of the replica simulator must cover. A
 * batch that never exercises an event gives no evidence about it.
 */

/** Events that occur in both storage modes. */
export const PACK_EVENTS: readonly string[] = [
  "compacted_read",
  "erasure_checked",
  "job_compact",
  "job_erase",
  "job_merge",
  "job_pack",
  "manifest_staged",
  "pack_copied",
  "repaired_a_pack",
  "tombstone_removed",
];

/** Events that occur only with an archive. */
export const ARCHIVE_EVENTS: readonly string[] = [
  "archive_erasure_checked",
  "job_move",
  "object_damage",
  "object_loss",
  "restore",
  "storage_fork",
  "store_delete_packs",
  "store_delete_tail",
  "store_get_packs",
  "store_get_parts",
  "store_outage",
  "store_put_manifests",
  "twin_beside_owner",
  "twin_device",
  "twin_files",
  "twin_forked",
  "twin_restored",
];
