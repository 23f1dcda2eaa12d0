/**
 * Checks the permissions that `backup restore --topic` needs after it has created a topic.
 * A denial at that point would leave the topic closed to its clients.
 */
import type { CursorState } from "../../../core/cluster/cursors/cursors.ts";
import { mayHaveGaps } from "../../../core/cluster/logs/compaction_settings.ts";
import type { Sections } from "../../../core/cluster/sections.ts";
import { isProglogError, ProglogError } from "../../../core/errors.ts";
import { quoteName } from "../../../core/names.ts";
import { parseCursorName } from "../../../core/text/vocabulary.ts";
import type {
  AccessExplanation,
  ProglogClient,
} from "../../../net/client/mod.ts";
import { checkCopyKeepsDenials } from "../../shared/copy_denials.ts";
import { quoteForShell } from "../../text/command_line.ts";
import type { BackupContents } from "./read_backup.ts";
import {
  findAdoptedTopic,
  groupByTopic,
  type LogSelection,
} from "./restore_logs.ts";
import { hasProgress } from "./restore_queues.ts";

/** An action on a topic, or on one of its readers. */
interface Permission {
  readonly action: "admin" | "consume" | "produce";
  readonly resource: {
    readonly kind: "log" | "group" | "cursor" | "queue";
    readonly name: string;
    /** The topic of a cursor or queue. */
    readonly log?: { readonly name: string };
  };
}

/** Throws `permission_denied` if a new name lacks a denial that the old one has in the target. */
export async function checkDenials(
  { client, contents }: {
    readonly client: ProglogClient;
    readonly contents: BackupContents;
  },
  selections: readonly LogSelection[],
): Promise<void> {
  for (const [topic, partitions] of groupByTopic(contents, selections)) {
    const { log, name } = partitions.find(({ name }) => name === topic) ??
      partitions[0]!;
    await checkCopyKeepsDenials(client, { from: log.name, to: name });
  }
}

/**
 * Throws `permission_denied` unless the caller may fill the selected topics and restore
 * their readers. It checks only the topics that have a partition in `uncreated`.
 */
export async function checkPermissions(
  { client, contents }: {
    readonly client: ProglogClient;
    readonly contents: BackupContents;
  },
  selections: readonly LogSelection[],
  uncreated: ReadonlySet<LogSelection>,
): Promise<void> {
  for (const [topic, partitions] of groupByTopic(contents, selections)) {
    if (!partitions.some((partition) => uncreated.has(partition))) continue;
    const needed = new Map(
      listPermissions(contents.sections, topic, partitions)
        .map((permission) => [formatPermission(permission), permission]),
    );
    const missing: string[] = [];
    let user = "";
    for (const [text, permission] of needed) {
      const denial = await findDenial(client, topic, permission);
      if (denial === undefined) continue;
      if (denial.grant !== undefined) throw denialError(topic, denial);
      missing.push(text);
      user = denial.subject;
    }
    if (missing.length === 0) continue;
    const grant = [user, ...missing].map(quoteForShell).join(" ");
    // A denial does not tell whether the name is reserved.
    const hasReader = missing.some((text) => needed.get(text)!.resource.log);
    const note = hasReader
      ? " (a cursor or queue with a reserved name needs create as well)"
      : "";
    throw new ProglogError(
      "permission_denied",
      `Cannot restore topic ${quoteName(topic)}: ${user} lacks ${
        missing.join(", ")
      }${note}. Nothing was changed`,
      { details: { grant } },
    );
  }
}

/** Returns the error for a rule that denies a permission, which no grant can override. */
function denialError(
  topic: string,
  { subject, reason }: AccessExplanation,
): ProglogError {
  return new ProglogError(
    "permission_denied",
    `Cannot restore topic ${
      quoteName(topic)
    }: ${reason} applies to ${subject}. Nothing was changed`,
    { details: { rule: reason } },
  );
}

/** Yields the permissions that the partitions of a topic need, with duplicates. */
function* listPermissions(
  sections: Sections,
  topic: string,
  partitions: readonly LogSelection[],
): Generator<Permission> {
  const resource = { kind: "log", name: topic } as const;
  yield { action: "produce", resource };
  // The restore of a log without gaps finds its position by reading the log.
  if (partitions.some(({ log }) => !mayHaveGaps(log))) {
    yield { action: "consume", resource };
  }
  if (partitions.some(({ log }) => findAdoptedTopic(sections, log))) {
    yield { action: "admin", resource };
  }
  const selections = new Map(partitions.map((it) => [it.log.id, it]));
  for (const cursor of sections.cursors.values()) {
    const selection = selections.get(cursor.logId);
    if (selection === undefined) continue;
    yield { action: "consume", resource };
    if (cursor.holdBytesMax) yield { action: "admin", resource };
    yield* listReaderPermissions(sections, cursor, { ...selection, topic });
  }
}

/** Yields the permissions that the restore of one group, cursor or queue needs. */
function* listReaderPermissions(
  { consumerGroups, queues }: Sections,
  cursor: CursorState,
  { topic, log: source, ended }: LogSelection & {
    readonly topic: string;
  },
): Generator<Permission> {
  const { name } = cursor;
  const group = consumerGroups.findByCursorName(name)?.id ??
    parseCursorName(name);
  if (group !== undefined) {
    yield { action: "consume", resource: { kind: "group", name: group } };
    return;
  }
  // A queue begins as a plain cursor.
  const log = { name: topic };
  yield { action: "consume", resource: { kind: "cursor", name, log } };
  const queue = queues.get(cursor);
  if (queue === undefined) return;
  const resource = { kind: "queue", name, log } as const;
  yield { action: "consume", resource };
  // Under "grants-only", the creator of a queue needs a grant to change it.
  const range = {
    fromOffset: source.firstOffset,
    endOffset: source.nextOffset,
  };
  if (
    queues.pauses.has(queue) ||
    hasProgress(queue, range, ended?.get(queue) ?? [])
  ) {
    yield { action: "admin", resource };
  }
}

/** Resolves to the decision that denies a permission, unless the cluster cannot tell. */
async function findDenial(
  { access }: ProglogClient,
  topic: string,
  permission: Permission,
): Promise<AccessExplanation | undefined> {
  try {
    const decision = await access.explain(permission);
    if (decision.isAllowed) return undefined;
    if (permission.resource.kind !== "group" || decision.grant) return decision;
    // Unless a rule denies it, the administrator of a topic may place any group in it.
    const resource = { kind: "log", name: topic } as const;
    const { isAllowed } = await access.explain({ action: "admin", resource });
    return isAllowed ? undefined : decision;
  } catch (error) {
    if (!isProglogError(error)) throw error;
    return undefined;
  }
}

/** Formats a permission as `proglog access grant` takes it. */
function formatPermission({ action, resource }: Permission): string {
  const { kind, log, name } = resource;
  const prefix = kind === "log" ? [] : [kind];
  return [action, ...prefix, ...log === undefined ? [] : [log.name], name].join(
    ":",
  );
}
