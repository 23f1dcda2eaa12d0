/** Reports the access that a backup, an archive or a recovered node contains. */
import { isRevocation } from "../../core/cluster/access/changes.ts";
import { ENTRY_KINDS } from "../../core/cluster/access/codec.ts";
import type { AccessView } from "../../core/cluster/access/types.ts";

/** Maximum number of users that the text output names. */
const NAMED_USERS_MAX = 20;

/** A summary of access without hashes. It is the field `access` of the JSON output. */
export interface AccessReport {
  readonly revision: number;
  /** The number of entries by plural noun, such as "tokens". Zeros are omitted. */
  readonly counts: Readonly<Record<string, number>>;
  readonly enabled_users: readonly string[];
}

/** Returns a summary of access, or undefined if it was never used. */
export function reportAccess(access: AccessView): AccessReport | undefined {
  if (access.revision === 0) return undefined;
  const counts: Record<string, number> = {};
  const users: string[] = [];
  for (const kind of ENTRY_KINDS) {
    for (const [entry] of access.scan(kind)) {
      const isDenial = entry.kind === "grant" && entry.effect === "deny";
      const noun = isRevocation(entry)
        ? "revocations"
        : isDenial
        ? "denials"
        : `${kind}s`;
      counts[noun] = (counts[noun] ?? 0) + 1;
      if (entry.kind === "user" && entry.state === "enabled") {
        users.push(entry.subject);
      }
    }
  }
  return { revision: access.revision, counts, enabled_users: users };
}

/** Yields the lines of a summary, if there is one. */
export function* formatAccess(
  report: AccessReport | undefined,
): Generator<string> {
  if (report === undefined) return;
  const { revision, counts, enabled_users: users } = report;
  const items = Object.entries(counts)
    .map(([noun, count]) =>
      `${count} ${count === 1 ? noun.slice(0, -1) : noun}`
    );
  yield `access at revision ${revision}: ${items.join(", ") || "no entries"}`;
  if (users.length === 0) return;
  const omittedCount = users.length - NAMED_USERS_MAX;
  const rest = omittedCount > 0 ? ` and ${omittedCount} more` : "";
  yield `enabled users: ${users.slice(0, NAMED_USERS_MAX).join(", ")}${rest}`;
}

/** The warning for a cluster that starts from earlier access. */
export const EARLIER_ACCESS_WARNING =
  "warning: the new cluster gets this access without later revocations; repeat them before clients connect";

/** Yields a summary of the access that a new cluster starts with, and the warning. */
export function* formatRestoredAccess(access: AccessView): Generator<string> {
  yield* formatAccess(reportAccess(access));
  if (access.revision > 0) yield EARLIER_ACCESS_WARNING;
}
