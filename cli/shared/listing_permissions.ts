/**
 * The permissions that a listing needs in order to be complete. The CLI and the console
 * both use them, so this file must run in a browser.
 */
import { formatResource } from "../../core/cluster/access/notation.ts";
import type { AccessPattern, AccessResource } from "../../net/access_types.ts";

/** A permission that a listing needs in order to be complete. */
export interface ListingPermission {
  readonly action: "describe" | "consume";
  readonly resource: AccessResource;
}

/** Returns the permission to see every resource of a kind whose name starts with `prefix`. */
export function toViewPermission(
  kind: "log" | "group" | "transaction",
  prefix = "",
): ListingPermission {
  return {
    action: "describe",
    resource: { kind, name: prefix, isPrefix: true },
  };
}

/** Returns the permissions to see the cursors or queues of one log or topic, or of all. */
export function toReaderPermissions(
  kinds: readonly ("cursor" | "queue")[],
  name: string | undefined,
): ListingPermission[] {
  const log: AccessPattern = { name: name ?? "", isPrefix: name === undefined };
  return [
    { action: "consume", resource: { kind: "log", ...log } },
    ...kinds.map((kind): ListingPermission => ({
      action: "describe",
      resource: { kind, name: "", isPrefix: true, log },
    })),
  ];
}

/** Returns the permissions that the user lacks, in the notation of `access grant`. */
export async function findMissingPermissions(
  permissions: readonly ListingPermission[],
  explain: (
    permission: ListingPermission,
  ) => Promise<{ readonly isAllowed: boolean }>,
): Promise<string[]> {
  const answers = await Promise.all(permissions.map((it) => explain(it)));
  const denied = permissions.filter((_, index) => !answers[index]!.isAllowed);
  // By default, reading a topic is enough to see its cursors and queues.
  const lacksTopics = denied.some(({ resource }) => resource.kind === "log");
  const names = denied
    .filter(({ resource }) => !lacksTopics || resource.log === undefined)
    .map(({ action, resource }) => `${action}:${formatResource(resource)}`);
  return [...new Set(names)];
}
