/**
 * The expiry of registered certificates. The state holds only their keys, so nodes learn
 * it from the registration and from connections, and keep it in memory.
 */
import { normalizeName } from "../../../core/names.ts";
import type {
  AccessChangeRequest,
  AccessInfo,
  AccessPage,
  AccessPageRequest,
} from "../../access_types.ts";
import { fetchUses } from "../admin/credential_exchange.ts";
import type { Node } from "../node.ts";

/** Records the expiries of the certificates that a successful request has registered. */
export function recordExpiries(
  { raftGroup: { authenticator, clock } }: Node,
  { changes, dryRun }: AccessChangeRequest,
): void {
  if (dryRun) return;
  const nowMs = clock.wallMs();
  for (const { operation, entry } of changes) {
    if (operation === "remove" || entry.kind !== "certificate") continue;
    if (entry.untilMs === undefined) continue;
    authenticator?.usage.record({
      kind: entry.kind,
      id: entry.keyId.toLowerCase(),
      subject: normalizeName(entry.subject),
      fromMs: nowMs,
      untilMs: entry.untilMs,
      firstUsedMs: 0,
      lastUsedMs: 0,
    }, nowMs);
  }
}

/** Adds the known expiries to a page. For one subject, it also asks the other members. */
export async function addExpiries(
  node: Node,
  { subject }: AccessPageRequest,
  page: AccessPage,
): Promise<AccessPage> {
  const usage = node.raftGroup.authenticator?.usage;
  const addExpiry = (entry: AccessInfo): AccessInfo => {
    if (entry.kind !== "certificate") return entry;
    const expiries = (usage?.listOf(entry.subject) ?? [])
      .filter(({ id }) => id === entry.keyId).map(({ untilMs }) => untilMs);
    return expiries.length === 0
      ? entry
      : { ...entry, untilMs: Math.max(...expiries) };
  };
  const isIncomplete = page.entries.map(addExpiry).some((entry) =>
    entry.kind === "certificate" && !entry.isRevoked &&
    entry.untilMs === undefined
  );
  if (subject && isIncomplete) await fetchUses(node, [normalizeName(subject)]);
  return { ...page, entries: page.entries.map(addExpiry) };
}
