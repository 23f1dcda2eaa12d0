/**
 * Extends the consumer groups of a topic to its new partitions, on the leader. A consumer
 * without a committed offset starts at the end by default. It may discover a partition
 * minutes after the producers, and would skip the records that they have written by then.
 */
import { FEATURES } from "../../../core/cluster/features/feature_levels.ts";
import type { StoredGroup } from "../../../core/cluster/groups/consumer_group_types.ts";
import { isProglogError, ProglogError } from "../../../core/errors.ts";
import type { LogId } from "../../../core/ids.ts";
import { quoteName } from "../../../core/names.ts";
import { findLiveTopic } from "../logs/live_topics.ts";
import type { RaftGroup } from "../raft_group.ts";

/**
 * Stores the first offset of each partition from `previousCount` on for the groups that
 * read the topic. It never replaces an offset that a consumer has committed meanwhile.
 * Returns the first failure, if a group could not be extended.
 */
export async function extendGroups(
  raftGroup: RaftGroup,
  name: string,
  previousCount: number,
): Promise<ProglogError | undefined> {
  const { replica, timeSlicer } = raftGroup;
  const logIds = findLiveTopic(raftGroup, name)?.logIds;
  const hasImports = replica.features.level >= FEATURES.importsByOffset.level;
  if (logIds === undefined || !hasImports) return undefined;
  const earlier = new Set(logIds.slice(0, previousCount));
  const added = logIds.slice(previousCount);
  const extensions: Promise<ProglogError | undefined>[] = [];
  for (const group of [...replica.consumerGroups.values()]) {
    if (isSubscriber(group, earlier)) {
      extensions.push(extendGroup(raftGroup, group, added));
    }
    await timeSlicer.yieldIfDue();
  }
  return (await Promise.all(extensions)).find((error) => error !== undefined);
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
