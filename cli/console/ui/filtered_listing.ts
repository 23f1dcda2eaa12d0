/**
 * Tells the user that permissions may have filtered a listing. Like the commands, it
 * checks the user's rules, so it does not reveal whether anything hidden exists.
 */
import type { ComponentChild } from "preact";
import { formatResource } from "../../../core/cluster/access/notation.ts";
import type { ResourceSelector } from "../../../core/cluster/access/types.ts";
import { call } from "./api.ts";
import { usePolling } from "./polling.ts";
import { html } from "./view.ts";

const POLL_INTERVAL_MS = 60_000;
const ANY_NAME = { name: "", isPrefix: true } as const;

/** The kind of resource in a listing. Topics have the kind "log". */
type ListedKind = "log" | "group" | "cursor" | "queue" | "transaction";

/** A permission that a listing needs in order to be complete. */
interface ListingPermission {
  readonly action: "describe" | "consume";
  readonly resource: ResourceSelector;
}

/**
 * The permissions that the user lacks for a complete listing. It is undefined until the
 * cluster has answered, and for nodes before 0.9.0.
 */
export type MissingPermissions = readonly string[] | undefined;

/** Polls the permissions that the user lacks to list the kinds, in one topic or in all. */
export function useMissingPermissions(
  kinds: readonly ListedKind[],
  topic = "",
): MissingPermissions {
  const load = () => findMissing(listPermissions(kinds, topic));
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
  return html`<p class="notice info">${text}${names}.</p>`;
}

/** Describes an empty listing. It says that nothing exists only if nothing is hidden. */
export function describeEmptyListing(
  plural: string,
  missing: MissingPermissions,
): string {
  return missing?.length === 0
    ? `There are no ${plural} yet.`
    : `You can see no ${plural} with your permissions.`;
}

function listPermissions(
  kinds: readonly ListedKind[],
  topic: string,
): ListingPermission[] {
  const log = { name: topic, isPrefix: topic === "" };
  return kinds.flatMap((kind): ListingPermission[] =>
    kind === "cursor" || kind === "queue"
      ? [
        { action: "consume", resource: { kind: "log", ...log } },
        { action: "describe", resource: { kind, ...ANY_NAME, log } },
      ]
      : [{ action: "describe", resource: { kind, ...ANY_NAME } }]
  );
}

async function findMissing(
  permissions: readonly ListingPermission[],
): Promise<string[]> {
  const answers = await Promise.all(
    permissions.map((permission) =>
      call<{ isAllowed: boolean }>("proglog.v1.Access/Explain", permission)
    ),
  );
  const denied = permissions.filter((_, index) => !answers[index]!.isAllowed);
  // By default, reading a topic is enough to see its cursors and queues.
  const lacksTopics = denied.some(({ action }) => action === "consume");
  const names = denied
    .filter(({ resource }) => !lacksTopics || resource.log === undefined)
    .map(({ action, resource }) => `${action}:${formatResource(resource)}`);
  return [...new Set(names)];
}
