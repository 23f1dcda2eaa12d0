/**
 * Finds the applications that have started on the target too early. They read their offsets
 * and their state only at their start, so they would not notice what the copy adds now.
 */
import type { ProglogClient } from "../../../../net/client/mod.ts";
import { readPositions } from "./readers.ts";
import { type SourceGroup, toKey } from "./source_groups.ts";
import { listPossibleOwners, type StateOwners } from "./state_owners.ts";

/** The use that a group has made of the target without the copy's offsets. */
export interface EarlyUse {
  /** Whether something other than a copy has created the group, which then has an owner. */
  readonly isForeign: boolean;
  /**
   * The partitions that a member reads without an offset, and that have records after the
   * group's offset on the source. They are named as in `toKey`.
   */
  readonly partitions: ReadonlySet<string>;
}

/** Returns the early use of those groups that exist on the target, by name. */
export async function findEarlyUse(
  target: ProglogClient,
  groups: readonly Pick<SourceGroup, "name" | "offsets">[],
): Promise<Map<string, EarlyUse>> {
  const uses = new Map<string, EarlyUse>();
  const byName = new Map(groups.map(({ name, offsets }) => [name, offsets]));
  for await (
    const { name, memberCount, owner } of target.groups.list({
      names: [...byName.keys()],
    })
  ) {
    const topics = memberCount > 0 ? await readPositions(target, name) : [];
    const offsets = byName.get(name)!.filter(({ topic, partition, offset }) => {
      const found = topics.find((it) => it.topic === topic)
        ?.partitions[partition];
      return found?.memberId !== undefined &&
        found.committedOffset === undefined &&
        offset >= 0 && offset < found.nextOffset;
    });
    uses.set(name, {
      isForeign: Boolean(owner),
      partitions: new Set(offsets.map(toKey)),
    });
  }
  return uses;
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
