/**
 * Tells the user that permissions may have filtered a listing. It compares the user's rules
 * with the scope of the listing, so it does not reveal whether anything hidden exists.
 */
import { isProglogError } from "../../core/errors.ts";
import type { ProglogClient } from "../../net/client/mod.ts";
import type { ClientOptions } from "../options/options.ts";
import { printNotice } from "../terminal/output.ts";
import { withClient } from "./connection.ts";
import {
  findMissingPermissions,
  type ListingPermission,
} from "./listing_permissions.ts";

export {
  toReaderPermissions,
  toViewPermission,
} from "./listing_permissions.ts";

/** The timeout of the check, so that a slow leader does not stall a listing. */
const TIMEOUT_MS = 2_000;

/**
 * Prints a note on stderr if the user lacks one of the permissions. It prints nothing if
 * the cluster cannot answer.
 */
export async function warnIfFiltered(
  options: ClientOptions,
  permissions: readonly ListingPermission[],
  kind: "list" | "selection" = "list",
): Promise<void> {
  const missing = await listMissingGrants(options, permissions);
  if (missing.length === 0) return;
  const subject = kind === "list" ? "this list" : "the selection";
  printNotice(
    `${subject} may be incomplete: it shows only what you are permitted to see, and you lack ${
      missing.join(", ")
    }`,
  );
}

/**
 * Returns the words that qualify a message about a missing resource, or the empty string
 * if the user has all of the permissions. If the cluster cannot answer, it returns the words.
 */
export async function qualifyIfFiltered(
  { access }: Pick<ProglogClient, "access">,
  permissions: readonly ListingPermission[],
): Promise<string> {
  try {
    const missing = await findMissingPermissions(
      permissions,
      (it) => access.explain(it),
    );
    if (missing.length === 0) return "";
  } catch (error) {
    if (!isProglogError(error)) throw error;
  }
  return " that you are permitted to see";
}

/**
 * Returns the permissions that the user lacks, in the notation of a grant. It returns
 * none if the cluster cannot answer.
 */
export async function listMissingGrants(
  options: ClientOptions,
  permissions: readonly ListingPermission[],
): Promise<string[]> {
  if (options.tls === undefined) return [];
  const timeoutMs = Math.min(options.timeoutMs, TIMEOUT_MS);
  try {
    return await withClient(
      { ...options, timeoutMs, isQuiet: true },
      ({ access }) =>
        findMissingPermissions(permissions, (it) => access.explain(it)),
    );
  } catch (error) {
    if (!isProglogError(error)) throw error;
    return [];
  }
}
