/** Fetches the leader's warnings about the rules of access, for `status`. */
import { isProglogError } from "../../../core/errors.ts";
import type { ClientOptions } from "../../options/options.ts";
import { withClient } from "../../shared/connection.ts";
import type { ClusterSnapshot } from "../../shared/cluster_snapshot.ts";

/** The timeout of the request, so that a slow leader does not stall the check. */
const TIMEOUT_MS = 5_000;

/** Returns the warnings. They do not affect the status of the cluster. */
export async function listAccessNotices(
  { leader }: ClusterSnapshot,
  options: ClientOptions,
): Promise<readonly string[]> {
  if (leader === undefined) return [];
  const timeoutMs = Math.min(options.timeoutMs, TIMEOUT_MS);
  try {
    const { notes } = await withClient(
      { ...options, timeoutMs },
      ({ access }) => access.listPage({ limit: 1, includeNotes: true }),
    );
    return notes;
  } catch (error) {
    if (!isProglogError(error)) throw error;
    return [`the rules of access were not checked: ${error.message}`];
  }
}
