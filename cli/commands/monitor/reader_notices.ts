/**
 * Finds the groups and cursors whose committed position is outside a partition, or soon will
 * be, and the groups that wait for a rebalance. The deleted jobs of a queue are a finding of `queue_health.ts`.
 */
import {
  isAtRisk,
  URGENT_LOSS_MS,
} from "../../../core/cluster/retention/loss_risk.ts";
import { partitionLogName } from "../../../core/cluster/topics/topic_rules.ts";
import { isProglogError } from "../../../core/errors.ts";
import { quoteName } from "../../../core/names.ts";
import { formatDuration } from "../../../core/text/units.ts";
import type { GroupInfo, ProglogClient } from "../../../net/client/mod.ts";
import { withClient } from "../../shared/connection.ts";
import {
  listMissingGrants,
  toReaderPermissions,
} from "../../shared/filtered_listing.ts";
import { listLogsIfPossible } from "../../shared/partitions.ts";
import { formatCommand } from "../../text/command_line.ts";
import { formatRecordCount } from "../../text/units.ts";
import { formatName } from "../topics/group_output.ts";
import { listReadersBesides, type Reader } from "../topics/readers.ts";
import type { Diagnosis } from "./diagnoses.ts";
import type { SearchScope } from "./job_search.ts";

/** Maximum number of groups whose partitions are examined. Each takes one request. */
const DESCRIBED_GROUPS_MAX = 1_000;
/** The number of notices of each kind that are kept when the others are only counted. */
const NOTICES_MAX = 5;

/** The lag of a group or a cursor in one topic. */
interface Position {
  readonly reader: Reader;
  readonly topic: string;
  readonly lag: Reader["topics"][number]["lag"];
}

/** The result of a search in the readers. It is partial if the search ends early. */
interface SearchResult {
  readonly readers: Reader[];
  /** The notices about the groups that are beyond the end of a partition. */
  readonly beyondEnd: Diagnosis[];
}

/**
 * Returns notices about the visible readers that a trim or retention has overtaken or soon
 * will, and about the groups that are beyond the end of a partition or rebalance. It omits what it cannot
 * read in time.
 */
export async function checkReaders(
  { snapshot: { leader }, options, limit }: SearchScope,
): Promise<Diagnosis[]> {
  if (leader === undefined) return [];
  // The leader filters the list of groups. A cursor needs a look-up of its topic, whose
  // denial would appear in the audit log.
  const missing = await listMissingGrants(
    options,
    toReaderPermissions(["cursor"], undefined),
  );
  const { readers, beyondEnd } = await withClient(
    { ...options, isQuiet: true },
    (client) =>
      limit.run(
        "readers",
        client,
        () => search(client, missing.length === 0 ? "all" : "groups"),
      ),
  );
  const positions = listPositions(readers);
  return [
    listOvertaken(positions),
    listThreatened(positions),
    beyondEnd,
    listRebalancing(readers),
  ]
    .flatMap(limitNotices);
}

/** Lists and examines the readers. If a request fails, it returns the result so far. */
async function search(
  client: ProglogClient,
  scope: "all" | "groups",
): Promise<SearchResult> {
  const readers: Reader[] = [];
  const beyondEnd: Diagnosis[] = [];
  try {
    for await (const group of client.groups.list()) readers.push(group);
    const groups = [...readers];
    if (scope === "all") {
      for (const reader of await listReadersBesides(client, groups, {})) {
        readers.push(reader);
      }
    }
    for (const { name } of groups.slice(0, DESCRIBED_GROUPS_MAX)) {
      const notice = await findBeyondEnd(client, name);
      if (notice !== undefined) beyondEnd.push(notice);
    }
  } catch (error) {
    // The time is up, or the leader has failed.
    if (!isProglogError(error)) throw error;
  }
  return { readers, beyondEnd };
}

/** Returns a notice for the first partition in which a group is beyond the end. */
async function findBeyondEnd(
  client: ProglogClient,
  name: string,
): Promise<Diagnosis | undefined> {
  const group = await describeIfExists(client, name);
  for (const { topic, partitions } of group?.topics ?? []) {
    const suspects = partitions.filter(({ committedOffset = 0, nextOffset }) =>
      committedOffset > nextOffset
    );
    if (suspects.length === 0) continue;
    // The description has the stable offset, which precedes the end of a partition
    // with an open transaction. A consumer of uncommitted records may be between the two.
    const logs = await listLogsIfPossible(client, topic);
    const ends = new Map(logs.map((log) => [log.name, log.nextOffset]));
    for (const { partition, committedOffset = 0 } of suspects) {
      const end = ends.get(partitionLogName(topic, partition));
      if (end === undefined || committedOffset <= end) continue;
      const describe = formatCommand("groups describe", [name], {
        kind: "group",
      });
      return {
        observation: `group ${
          quoteName(name)
        }: its committed offset ${committedOffset} is beyond the end of partition ${partition} of topic ${topic}, which is ${end}, so it may skip records`,
        remedy:
          `Check all its offsets with \`${describe}\`, and move them with \`proglog groups reset\``,
        isNotice: true,
      };
    }
  }
  return undefined;
}

/** Returns a group with its partitions, or undefined if it was deleted after the listing. */
async function describeIfExists(
  { groups }: ProglogClient,
  name: string,
): Promise<GroupInfo | undefined> {
  try {
    return await groups.describe(name);
  } catch (error) {
    if (isProglogError(error, "not_found")) return undefined;
    throw error;
  }
}

/** Returns the position of each group and cursor in each of its topics. */
function listPositions(readers: readonly Reader[]): Position[] {
  return readers
    .filter(({ kind, type }) => kind !== "queue" && type !== "share")
    .flatMap((reader) =>
      reader.topics.map(({ topic, lag }) => ({ reader, topic, lag }))
    );
}

/** Returns a notice for each position that was overtaken, the largest loss first. */
function listOvertaken(positions: readonly Position[]): Diagnosis[] {
  return positions
    .filter(({ lag }) => lag.lostRecords > 0)
    .sort((a, b) => b.lag.lostRecords - a.lag.lostRecords)
    .map(describeOvertaken);
}

/**
 * Returns the notice about an overtaken reader. Its count is an upper bound, because it
 * includes offsets without a record. The reader may have read records without committing.
 */
function describeOvertaken({ reader, topic, lag }: Position): Diagnosis {
  const records = formatRecordCount(lag.lostRecords);
  const describe = formatCommand("topics describe", [topic]);
  return {
    observation: `${
      describeReader(reader)
    }: a trim or retention has deleted up to ${records} of topic ${topic} that it had not committed`,
    remedy:
      `Check the limits with \`${describe}\`. This notice ends when the reader commits a retained offset, or after \`proglog groups reset\` or \`proglog groups delete\``,
    isNotice: true,
  };
}

/** Returns a notice for each position that retention is about to overtake, the soonest first. */
function listThreatened(positions: readonly Position[]): Diagnosis[] {
  const getLossMs = ({ lag }: Position): number => lag.timeToLossMs ?? Infinity;
  return positions
    .filter((it) =>
      it.lag.lostRecords === 0 && getLossMs(it) < URGENT_LOSS_MS &&
      isAtRisk(it.lag.ageMs, getLossMs(it))
    )
    .sort((a, b) => getLossMs(a) - getLossMs(b))
    .map((it) => ({
      observation: `${
        describeReader(it.reader)
      }: retention will delete unread records of topic ${it.topic} in about ${
        formatDuration(getLossMs(it))
      }, unless it catches up`,
      remedy: `Start or speed up the reader, or raise the limits with \`${
        formatCommand("topics set", [it.topic])
      }\``,
      isNotice: true,
    }));
}

/** Returns a notice for each classic group that waits for its members to join again. */
function listRebalancing(readers: readonly Reader[]): Diagnosis[] {
  return readers.filter(({ state }) => state === "PreparingRebalance")
    .map((reader) => ({
      observation: `${
        describeReader(reader)
      } is rebalancing, so its members may read nothing until all have joined again`,
      remedy: `If it lasts, list the members with \`${
        formatCommand("groups describe", [reader.name], { kind: "group" })
      }\`. The group waits for one that is gone until its session times out, which each election restarts`,
      isNotice: true,
    }));
}

/** Returns the kind and the quoted name of a reader. */
function describeReader(reader: Reader): string {
  // A cursor that holds the positions of a group is listed under the group's name.
  const name = formatName(reader);
  const isCursor = reader.kind === "cursor" && name === reader.name;
  return `${isCursor ? "cursor" : "group"} ${quoteName(name)}`;
}

/** Returns the first notices, and one that counts the others. */
function limitNotices(notices: readonly Diagnosis[]): readonly Diagnosis[] {
  const omittedCount = notices.length - NOTICES_MAX;
  // The count would take as much space as a single further notice.
  if (omittedCount <= 1) return notices;
  return [...notices.slice(0, NOTICES_MAX), {
    observation: `${omittedCount} more notices about such readers are omitted`,
    remedy:
      "List the readers with `proglog groups`, and their offsets with `proglog groups describe`",
    isNotice: true,
  }];
}
