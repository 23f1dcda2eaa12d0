/** Reads and prints the entries of a cluster's access. */
import { encodeName } from "../../../core/cluster/access/notation.ts";
import { ProglogError } from "../../../core/errors.ts";
import type { ProglogClient } from "../../../net/client/mod.ts";
import type { AccessFilter, AccessInfo } from "../../../net/access_types.ts";
import {
  type ClientCommand,
  readClientOptions,
} from "../../options/options.ts";
import { withClient } from "../../shared/connection.ts";
import { printEscaped, printJson, toPlainJson } from "../../terminal/output.ts";
import { formatTable } from "../../text/table.ts";
import { formatLocalSeconds } from "../../text/times.ts";
import { formatRule, type Rule } from "./rules_file.ts";

/** A listed entry of one of the given kinds. */
export type InfoOf<Kind> = Extract<AccessInfo, { kind: Kind }>;

const SNAPSHOT_ATTEMPTS_MAX = 3;

/** Lists entries in the cluster that a command selects. */
export function listEntries<Kind extends AccessInfo["kind"]>(
  command: ClientCommand,
  filter: AccessFilter & { readonly kinds?: readonly Kind[] },
): Promise<InfoOf<Kind>[]> {
  return withClient(
    readClientOptions(command),
    async (client) =>
      await Array.fromAsync(client.access.list(filter)) as InfoOf<Kind>[],
  );
}

/** Lists the entries of one revision. It starts again if they change between two pages. */
export async function readSnapshot<Kind extends AccessInfo["kind"]>(
  client: ProglogClient,
  kinds: readonly Kind[],
): Promise<
  { entries: InfoOf<Kind>[]; revision: number; isGrantsOnly: boolean }
> {
  for (let attempt = 0; attempt < SNAPSHOT_ATTEMPTS_MAX; attempt++) {
    const entries: InfoOf<Kind>[] = [];
    let page = await client.access.listPage({ kinds });
    const { revision, isGrantsOnly } = page;
    while (page.revision === revision) {
      entries.push(...page.entries as InfoOf<Kind>[]);
      if (page.nextPage === "") return { entries, revision, isGrantsOnly };
      page = await client.access.listPage({ kinds, page: page.nextPage });
    }
  }
  throw new ProglogError(
    "conflict",
    "Cannot read a consistent copy of the rules: another client keeps changing them",
  );
}

/** Formats an entry as one line. Without `nowMs`, it calls no credential expired. */
export function formatEntry(
  entry: AccessInfo | Rule,
  nowMs: number = -Infinity,
): string {
  switch (entry.kind) {
    case "password":
      return `password of ${encodeName(entry.subject)} for ${entry.mechanism}`;
    case "token":
    case "certificate": {
      const validity = formatValidity(entry, nowMs);
      return `${formatCredential(entry)}${validity && `, ${validity}`}`;
    }
    default:
      return formatRule(entry);
  }
}

/** Names a token or a certificate, and its subject. */
export function formatCredential(
  entry: InfoOf<"token" | "certificate">,
): string {
  const id = entry.kind === "token" ? entry.id : entry.keyId;
  return `${entry.kind} ${id}${
    entry.subject && ` of ${encodeName(entry.subject)}`
  }`;
}

/** Describes whether a credential is valid, and until when. It is empty if that is unknown. */
export function formatValidity(
  { isRevoked, untilMs }: InfoOf<"token" | "certificate">,
  nowMs: number,
): string {
  if (isRevoked) return "revoked";
  if (untilMs === undefined) return "";
  return `${untilMs <= nowMs ? "expired" : "valid until"} ${
    formatLocalSeconds(untilMs)
  }`;
}

/** Prints items as a table, or with --json as the field `name` of an object. */
export function printListing<Item>(
  command: ClientCommand,
  { name, items, columns }: {
    readonly name: string;
    readonly items: readonly Item[];
    readonly columns: Readonly<Record<string, (item: Item) => string>>;
  },
): void {
  if (command.opts().json) return printJson({ [name]: toPlainJson(items) });
  if (items.length === 0) {
    return printEscaped(`no ${name} in the cluster's state`);
  }
  const rows = items.map((item) =>
    Object.values(columns).map((format) => format(item) || "-")
  );
  formatTable([Object.keys(columns), ...rows]).forEach(printEscaped);
}
