/**
 * Tells the user that permissions may have filtered a listing. Like the commands, it
 * checks the user's rules, so it does not reveal whether anything hidden exists.
 */
import type { ComponentChild } from "preact";
import {
  findMissingPermissions,
  toReaderPermissions,
  toViewPermission,
} from "../../shared/listing_permissions.ts";
import { call } from "./api.ts";
import { usePolling } from "./polling.ts";
import { html } from "./view.ts";

const POLL_INTERVAL_MS = 10_000;

/** The kind of resource in a listing. Topics have the kind "log". */
type ListedKind = "log" | "group" | "cursor" | "queue" | "transaction";

/**
 * The permissions that the user lacks for a complete listing. It is undefined until the
 * cluster has answered.
 */
export type MissingPermissions = readonly string[] | undefined;

/** Polls the permissions that the user lacks to list the kinds, in one topic or in all. */
export function useMissingPermissions(
  kinds: readonly ListedKind[],
  topic = "",
): MissingPermissions {
  const load = () => findMissing(kinds, topic);
  return usePolling(load, POLL_INTERVAL_MS, [topic]).data;
}

/** Renders a notice if the user lacks a permission. */
export function renderFilterNotice(
  missing: MissingPermissions,
  subject = "This list",
): ComponentChild {
  if (missing === undefined || missing.length === 0) return undefined;
  const names = missing.map((name, index) =>
    html`${index > 0 && ", "}<code>${name}</code>`
  );
  const text =
    `${subject} may be incomplete: it shows only what you are permitted to see, and you lack `;
  return html`<p class="notice info">${text}${names}, or a denial limits it.</p>`;
}

/** Describes an empty listing. It gives a reason only if the permissions are known. */
export function describeEmptyListing(
  plural: string,
  missing: MissingPermissions,
): string {
  if (missing === undefined) return `No ${plural} are listed.`;
  return missing.length === 0
    ? `There are no ${plural} yet.`
    : `You can see no ${plural} with your permissions.`;
}

function findMissing(
  kinds: readonly ListedKind[],
  topic: string,
): Promise<string[]> {
  const permissions = kinds.flatMap((kind) =>
    kind === "cursor" || kind === "queue"
      ? toReaderPermissions([kind], topic === "" ? undefined : topic)
      : [toViewPermission(kind)]
  );
  return findMissingPermissions(
    permissions,
    (it) => call<{ isAllowed: boolean }>("proglog.v1.Access/Explain", it),
  );
}
