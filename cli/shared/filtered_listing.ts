/**
 * Tells the user that permissions may have filtered a listing. It compares the user's rules
 * with the scope of the listing, so it does not reveal whether anything hidden exists.
 */
import { formatResource } from "../../core/cluster/access/notation.ts";
import { isProglogError } from "../../core/errors.ts";
import type { AccessPattern, AccessResource } from "../../net/access_types.ts";
import type { ClientOptions } from "../options/options.ts";
import { printNotice } from "../terminal/output.ts";
import { withClient } from "./connection.ts";

/** The timeout of the check, so that a slow leader does not stall a listing. */
const TIMEOUT_MS = 2_000;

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

/**
 * Prints a note on stderr if the user lacks one of the permissions. It prints nothing if
 * the cluster cannot answer, as with agents before 0.9.0.
 */
export async function warnIfFiltered(
  options: ClientOptions,
  permissions: readonly ListingPermission[],
): Promise<void> {
  if (options.tls === undefined) return;
  const timeoutMs = Math.min(options.timeoutMs, TIMEOUT_MS);
  try {
    const answers = await withClient(
      { ...options, timeoutMs, isQuiet: true },
      ({ access }) => Promise.all(permissions.map((it) => access.explain(it))),
    );
    const denied = permissions.filter((_, index) => !answers[index]!.isAllowed);
    // By default, reading a topic is enough to see its cursors and queues.
    const lacksTopics = denied.some(({ resource }) => resource.kind === "log");
    const missing = denied.filter(({ resource }) =>
      !lacksTopics || resource.log === undefined
    )
      .map(({ action, resource }) => `${action}:${formatResource(resource)}`);
    if (missing.length === 0) return;
    printNotice(
      `this list may be incomplete: it shows only what you are permitted to see, and you lack ${
        missing.join(", ")
      }`,
    );
  } catch (error) {
    if (!isProglogError(error)) throw error;
  }
}
