/** Warns before a deletion that the archive may lack the records. */
import { isProglogError } from "../../../core/errors.ts";
import type { GetStatusResponse } from "../../../net/rpc/gen/proglog/v1/admin_pb.ts";
import type { ClientOptions } from "../../options/options.ts";
import { takeClusterSnapshot } from "../../shared/cluster_snapshot.ts";
import { withClient } from "../../shared/connection.ts";
import {
  listMissingGrants,
  toViewPermission,
} from "../../shared/filtered_listing.ts";
import { isBackupStalled } from "../../shared/node_problems.ts";
import { printNotice } from "../../terminal/output.ts";

/** The timeout of the check, so that a slow node does not stall the deletion. */
const TIMEOUT_MS = 2_000;

/**
 * Prints a warning on stderr if the backup fails or is late. It prints nothing if
 * the user may not see the status, or if the cluster does not respond in time.
 */
export async function warnIfBackupStalled(
  options: ClientOptions,
): Promise<void> {
  // A denied request for the status would appear in the audit log.
  const missing = await listMissingGrants(options, [toViewPermission("log")]);
  if (missing.length > 0) return;
  const timeoutMs = Math.min(options.timeoutMs, TIMEOUT_MS);
  try {
    const status = await readBackupStatus({
      ...options,
      timeoutMs,
      isQuiet: true,
    });
    if (!isBackupStalled(status)) return;
    printNotice(
      "warning: the backup is stalled, so recent records cannot be restored until it catches up; see `proglog backup status`",
    );
  } catch (error) {
    if (!isProglogError(error)) throw error;
  }
}

/** Returns the status of a node that knows the state of the backup, if there is an archive. */
async function readBackupStatus(
  options: ClientOptions,
): Promise<GetStatusResponse | undefined> {
  const status = await withClient(options, (client) => client.status());
  if (status.storage?.archive === undefined) return undefined;
  if (status.storage.backup !== undefined) return status;
  const { nodes } = await takeClusterSnapshot(options);
  return nodes.find(({ role }) => role === "leader")?.status;
}
