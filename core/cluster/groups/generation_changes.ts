/**
 * Partial changes of a generation. A group of the consumer protocol changes a few
 * members at a time, and replicates only those. The rules are permanent.
 */
import type { Generation } from "./consumer_group_types.ts";

/** The `leaderId` of a group of the consumer protocol, whose coordinator assigns partitions. */
export const COORDINATOR_LEADER_ID = "(coordinator)";

/** The generation of a share group, which never changes. Its members are not stored. */
export const SHARE_GENERATION: Generation = {
  id: 0,
  protocolType: "share",
  protocolName: "simple",
  leaderId: "(share)",
  members: [],
};

/** A whole generation, or a patch of the stored one. */
export interface GenerationChange {
  /**
   * The new generation. A patch lists only new and changed members, and a member
   * with empty metadata keeps its stored metadata.
   */
  readonly generation: Generation;
  /** The members that a patch removes. Undefined if the generation is whole. */
  readonly removedIds?: readonly string[] | undefined;
}

/** Reports whether a generation belongs to a group of the consumer protocol. */
export function isConsumerGeneration(
  generation: Generation | undefined,
): boolean {
  return generation?.leaderId === COORDINATOR_LEADER_ID;
}

/** Reports whether a group is a share group. */
export function isShareGroup(
  group: { readonly generation?: Generation | undefined } | undefined,
): boolean {
  return group?.generation?.leaderId === SHARE_GENERATION.leaderId;
}

/** Returns the generation after a change. Applying a change twice has no further effect. */
export function applyGenerationChange(
  previous: Generation | undefined,
  { generation, removedIds }: GenerationChange,
): Generation {
  if (removedIds === undefined) return generation;
  const members = new Map(
    previous?.members.map((member) => [member.id, member]),
  );
  for (const id of removedIds) members.delete(id);
  for (const member of generation.members) {
    const source = member.metadata.length > 0 ? member : members.get(member.id);
    if (source !== undefined) {
      members.set(member.id, { ...member, metadata: source.metadata });
    }
  }
  return { ...generation, members: [...members.values()] };
}
