/**
 * Warns of the users that lose a cursor or a queue in `backup restore --topic`. The
 * restore creates them again, so they belong to its caller.
 */
import { isInternalCursor } from "../../../core/cluster/queues/dead_letter_log.ts";
import type { Sections } from "../../../core/cluster/sections.ts";
import { isProglogError } from "../../../core/errors.ts";
import {
  describeCursor,
  describeQueue,
} from "../../../core/text/vocabulary.ts";
import type { AccessQuery, ProglogClient } from "../../../net/client/mod.ts";
import { formatCommand } from "../../text/command_line.ts";
import { formatNames } from "../../text/names.ts";
import type { BackupContents } from "./read_backup.ts";
import { groupByTopic, type LogSelection } from "./restore_logs.ts";

/** A cursor or queue in a backup. */
interface OwnedReader {
  readonly owner: string;
  readonly description: string;
  /** The grant that gives the owner its access back. */
  readonly permission: string;
}

/** Resolves to a warning for each user and topic in which the user needs a new grant. */
export async function describeFormerOwners(
  { client, contents }: {
    readonly client: ProglogClient;
    readonly contents: BackupContents;
  },
  selections: readonly LogSelection[],
): Promise<string[]> {
  const warnings: string[] = [];
  for (const [topic, partitions] of groupByTopic(contents, selections)) {
    const readers = listOwnedReaders(contents.sections, topic, partitions);
    for (const [owner, owned] of Map.groupBy(readers, (it) => it.owner)) {
      if (!await needsGrant(client, { owner, topic })) continue;
      const names = [...new Set(owned.map((it) => it.description))];
      const permissions = new Set(owned.map((it) => it.permission));
      warnings.push(
        `warning: after the restore, you own ${
          formatNames(names, names.length)
        } instead of ${owner}, who needs a grant: \`${
          formatCommand("access grant", [owner, ...permissions])
        }\``,
      );
    }
  }
  return warnings;
}

/** Yields the cursors and queues of a topic that have an owner. A group keeps its owner. */
function* listOwnedReaders(
  { consumerGroups, cursors, queues }: Sections,
  topic: string,
  partitions: readonly LogSelection[],
): Generator<OwnedReader> {
  const logIds = new Set(partitions.map(({ log }) => log.id));
  for (const cursor of cursors.values()) {
    const { logId, name, createdBy: owner } = cursor;
    if (!logIds.has(logId) || !owner || isInternalCursor(cursor)) continue;
    if (consumerGroups.findByCursorName(name) !== undefined) continue;
    if (queues.get(cursor) === undefined) {
      const permission = `consume:cursor:${topic}:${name}`;
      yield { owner, description: describeCursor(name), permission };
    } else {
      const description = describeQueue({ topic, partition: 0 }, name);
      yield { owner, description, permission: `admin:queue:${topic}:${name}` };
    }
  }
}

/**
 * Reports whether a former owner may read a topic, and relies on ownership there.
 * If the cluster does not tell the caller about other users, it assumes so.
 */
async function needsGrant(
  { access }: ProglogClient,
  { owner, topic }: { readonly owner: string; readonly topic: string },
): Promise<boolean> {
  const explain = (query: Omit<AccessQuery, "resource">) =>
    access.explain({ ...query, resource: { kind: "log", name: topic } })
      .catch((error) => {
        if (!isProglogError(error)) throw error;
        return undefined;
      });
  if ((await explain({ action: "admin" }))?.subject === owner) return false;
  const admin = await explain({ subject: owner, action: "admin" });
  if (admin?.isAllowed) return false;
  const consume = await explain({ subject: owner, action: "consume" });
  return consume?.isAllowed ?? true;
}
