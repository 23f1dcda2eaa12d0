/**
 * Finds the applications that have started on the target too early. They read their offsets
 * and their state only at their start, so they would not notice what the copy adds now.
 */
import type { ProglogClient } from "../../../../net/client/mod.ts";
import { findPosition, readPositions } from "./readers.ts";
import { type SourceGroup, type SourceOffset, toKey } from "./source_groups.ts";
import { listPossibleOwners, type StateOwners } from "./state_owners.ts";

/**
 * Returns, for each group, the partitions that a member reads on the target without an offset,
 * and that have records after the group's offset on the source. They are named as in `toKey`.
 */
export async function findEarlyUse(
  target: ProglogClient,
  groups: readonly Pick<SourceGroup, "name" | "offsets">[],
): Promise<Map<string, Set<string>>> {
  const uses = new Map<string, Set<string>>();
  const byName = new Map(groups.map(({ name, offsets }) => [name, offsets]));
  for await (
    const { name, memberCount } of target.groups.list({
      names: [...byName.keys()],
    })
  ) {
    const topics = memberCount > 0 ? await readPositions(target, name) : [];
    const offsets = byName.get(name)!.filter(({ topic, partition, offset }) => {
      const found = findPosition(topics, { topic, partition });
      return found?.memberId !== undefined &&
        found.committedOffset === undefined &&
        offset >= 0 && offset < found.nextOffset;
    });
    uses.set(name, new Set(offsets.map(toKey)));
  }
  return uses;
}

/**
 * Returns the topics that a group has started to read on the target before the copy has
 * reached its `offsets` on the source. `moved` has the offsets that have moved.
 */
export async function findEarlyInputs(
  target: ProglogClient,
  { name, offsets }: Pick<SourceGroup, "name" | "offsets">,
  moved: ReadonlySet<SourceOffset>,
): Promise<string[]> {
  if (offsets.length === 0) return [];
  const topics = await readPositions(target, name);
  const early = offsets.filter((item) => {
    const found = findPosition(topics, item);
    return found !== undefined && found.nextOffset < item.offset &&
      (found.memberId !== undefined || moved.has(item));
  });
  return [...new Set(early.map(({ topic }) => topic))];
}

/**
 * Returns the partitions in which a group's `moved` offset is beyond both its offset on the
 * source and the target's end. Each has the highest offset that skips no record.
 */
export async function findOffsetsBeyondEnd(
  target: ProglogClient,
  name: string,
  moved: ReadonlySet<SourceOffset>,
): Promise<SourceOffset[]> {
  if (moved.size === 0) return [];
  const topics = await readPositions(target, name);
  return [...moved].flatMap((item) => {
    const { committedOffset = 0, nextOffset = 0 } =
      findPosition(topics, item) ?? {};
    if (committedOffset <= Math.max(nextOffset, item.offset)) return [];
    return { ...item, offset: Math.min(nextOffset, item.offset) };
  });
}

/** Returns the Streams application that owns a changelog, if it has members on the target. */
export async function findRunningOwner(
  target: ProglogClient,
  topic: string,
  readOwners: () => Promise<StateOwners>,
): Promise<string | undefined> {
  if (!topic.endsWith("-changelog")) return undefined;
  const names = listPossibleOwners(topic);
  for await (
    const { name, memberCount, topics } of target.groups.list({ names })
  ) {
    // An application is not assigned its own changelogs.
    if (memberCount === 0 || topics.some((it) => it.topic === topic)) continue;
    if ((await readOwners()).isStateOf(name, topic)) return name;
  }
  return undefined;
}
