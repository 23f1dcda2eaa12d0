/** The metadata, assignments and assignment strategy of the simulated consumers. */
import type { JoinedMember } from "../../../core/kafka/types.ts";
import { PARTITION_COUNT } from "./options.ts";

/** The metadata of a member. An eager member never owns partitions when it joins. */
export interface Subscription {
  readonly owned: readonly number[];
  readonly generationId: number;
}

/** The assignment of a member. */
export interface Assignment {
  /** Identifies the run of the assignor that produced it. */
  readonly planId: number;
  readonly partitions: readonly number[];
  /** Whether a partition was withheld until its owner has given it up. */
  readonly needsFollowUp: boolean;
}

export function encode(value: Subscription | Assignment): Uint8Array {
  return new TextEncoder().encode(JSON.stringify(value));
}

export function decode<T extends Subscription | Assignment>(
  bytes: Uint8Array,
): T {
  return JSON.parse(new TextDecoder().decode(bytes));
}

/** Deals out the partitions in turn, but withholds those that another member owns. */
export function assign(
  members: readonly JoinedMember[],
  planId: number,
): { memberId: string; assignment: Uint8Array }[] {
  const rows = members.toSorted((a, b) => a.id < b.id ? -1 : 1).map((each) => ({
    memberId: each.id,
    owned: decode<Subscription>(each.metadata).owned,
    partitions: [] as number[],
  }));
  let needsFollowUp = false;
  for (let partition = 0; partition < PARTITION_COUNT; partition++) {
    const target = rows[partition % rows.length]!;
    if (rows.some((row) => row !== target && row.owned.includes(partition))) {
      needsFollowUp = true;
    } else target.partitions.push(partition);
  }
  return rows.map(({ memberId, partitions }) => ({
    memberId,
    assignment: encode({ planId, partitions, needsFollowUp }),
  }));
}
