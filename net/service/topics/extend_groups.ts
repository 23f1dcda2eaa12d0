/**
 * Extends the consumer groups of a topic to its new partitions, on the leader. A consumer
 * without a committed offset starts at the end by default. It may discover a partition
 * minutes after the producers, and would skip the records that they have written by then.
 */
import type { StoredGroup } from "../../../core/cluster/groups/consumer_group_types.ts";
import { isProglogError, ProglogError } from "../../../core/errors.ts";
import type { LogId } from "../../../core/ids.ts";
import { quoteName } from "../../../core/names.ts";
import { createAccessPredicate } from "../access/ownership.ts";
import { findLiveTopic } from "../logs/live_topics.ts";
import type { RaftGroup } from "../raft_group.ts";
import type { Caller } from "../types.ts";

/** A group that could not be extended. */
export interface GroupFailure {
  readonly groupId: string;
  readonly owner: string;
  readonly error: ProglogError;
}

/** Maximum number of groups that a warning names. */
const NAMED_GROUPS_MAX = 10;

/**
 * Stores the first offset of each partition from `previousCount` on for the groups that
 * read the topic. It never replaces an offset that a consumer has committed meanwhile.
 * Returns the groups that could not be extended.
 */
export async function extendGroups(
  raftGroup: RaftGroup,
  name: string,
  previousCount: number,
): Promise<GroupFailure[]> {
  const { replica, timeSlicer } = raftGroup;
  const logIds = findLiveTopic(raftGroup, name)?.logIds;
  if (logIds === undefined) return [];
  const earlier = new Set(logIds.slice(0, previousCount));
  const added = logIds.slice(previousCount);
  const extensions: Promise<GroupFailure | undefined>[] = [];
  for (const group of [...replica.consumerGroups.values()]) {
    if (isSubscriber(group, earlier)) {
      extensions.push(
        extendGroup(raftGroup, group, added).then((error) =>
          error && { groupId: group.id, owner: group.owner, error }
        ),
      );
    }
    await timeSlicer.yieldIfDue();
  }
  return (await Promise.all(extensions)).filter((it) => it !== undefined);
}

/**
 * Returns the warning about groups that lack an offset in the partitions from `previousCount`
 * on. It names only the groups that the caller may see, and an error may name its group.
 */
export function describeGroupFailures(
  raftGroup: RaftGroup,
  caller: Caller,
  { name, previousCount, partitionCount, failures }: {
    readonly name: string;
    readonly previousCount: number;
    readonly partitionCount: number;
    readonly failures: readonly GroupFailure[];
  },
): string {
  const mayAccess = createAccessPredicate(raftGroup.guard, caller);
  const named = failures.filter(({ groupId, owner }) =>
    mayAccess({ kind: "group", name: groupId, createdBy: owner }, "describe")
  ).slice(0, NAMED_GROUPS_MAX);
  const names = named.map(({ groupId }) => quoteName(groupId));
  if (named.length < failures.length) names.push("...");
  const count = failures.length === 1 ? "1 group" : `${failures.length} groups`;
  const groups = named.length === 0 ? count : `${count} (${names.join(", ")})`;
  const last = partitionCount - 1;
  const partitions = previousCount === last
    ? `partition ${last}`
    : `partitions ${previousCount} to ${last}`;
  const reason = named[0]?.error.message ?? "see the log of the leader";
  return `${groups} may skip the first records of ${partitions} of topic ${name}, because the leader could not store the offsets (${reason}). Stop the consumers, and run \`proglog groups reset GROUP --topic ${name} --partition N --to earliest\` for each new partition`;
}

/**
 * Reports whether a group has committed an offset in one of the logs, and has had members.
 * A consumer that only commits selects its partitions itself, so it may never read a new one.
 */
function isSubscriber(
  { generation, offsets }: StoredGroup,
  logIds: ReadonlySet<LogId>,
): boolean {
  return generation !== undefined && !logIds.isDisjointFrom(offsets);
}

/** Imports the first offset of the logs in which a group has no position. Returns any failure. */
async function extendGroup(
  { replica, leaderTerm, offsetWriter }: RaftGroup,
  { id, cursorName, owner }: StoredGroup,
  logIds: readonly LogId[],
): Promise<ProglogError | undefined> {
  const group = { id, cursorName, owner };
  try {
    const term = leaderTerm.confirmed ?? await leaderTerm.confirm();
    // An import would create a group again that was deleted during a wait.
    if (replica.consumerGroups.get(id) === undefined) return undefined;
    const offsets = logIds
      .filter((logId) => !replica.cursors.get({ logId, name: cursorName }))
      .map((logId) => ({ logId, offset: 0, metadata: "" }));
    if (offsets.length === 0) return undefined;
    const results = await offsetWriter.write(
      { group, offsets },
      term,
      "import",
    );
    return results.includes("limit_reached")
      ? new ProglogError(
        "too_large",
        `Cannot store the offsets of group ${quoteName(id)}: a table is full`,
      )
      : results.find((result) => result instanceof ProglogError);
  } catch (error) {
    if (!isProglogError(error)) throw error;
    return error;
  }
}
