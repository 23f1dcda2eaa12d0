/** Tells the user that permissions have kept a check from seeing topics or queues. */
import type { ClientOptions } from "../../options/options.ts";
import type { ClusterSnapshot } from "../../shared/cluster_snapshot.ts";
import {
  listMissingGrants,
  toReaderPermissions,
  toViewPermission,
} from "../../shared/filtered_listing.ts";

/**
 * Returns a notice if the user may not see every topic and queue. It does not affect the
 * status of the cluster. Without a leader, no topic or queue is checked in any case.
 */
export async function findPermissionNotice(
  { leader }: ClusterSnapshot,
  options: ClientOptions,
): Promise<string | undefined> {
  if (leader === undefined) return undefined;
  const [topics, queues] = await Promise.all([
    listMissingGrants(options, [toViewPermission("log")]),
    listMissingGrants(options, toReaderPermissions(["queue"], undefined)),
  ]);
  const missing = [...topics, ...queues];
  if (missing.length === 0) return undefined;
  const subject = [
    ...topics.length > 0 ? ["topics"] : [],
    ...queues.length > 0 ? ["queues"] : [],
  ].join(" and ");
  return `${subject} that you are not permitted to see were not checked: you lack ${
    missing.join(", ")
  }`;
}
