/**
 * Limits the number and size of the consumer groups, in total and for each owner.
 * The sizes decide whether a command is rejected, so their formulas are permanent.
 */
import { utf8Bytes } from "../../bytes/bytes.ts";
import {
  CONSUMER_GROUP_BYTES_MAX,
  CONSUMER_GROUP_COUNT_MAX,
} from "../../limits.ts";
import type {
  Generation,
  GroupIdentity,
  OffsetDetails,
} from "./consumer_group_types.ts";
import {
  type Holdings,
  SubjectCounts,
  type TableCounts,
} from "../subject_counts.ts";

/** The size that a group, generation or member counts in addition to its strings. */
const ITEM_OVERHEAD_BYTES = 32;
/** The size that an offset counts in addition to its metadata. */
const OFFSET_OVERHEAD_BYTES = 16;
/** The share of each limit that one authenticated subject may use. */
export const OWNER_SHARE = 0.5;

/** An amount of state, or a change of it. */
export interface Usage {
  readonly groups: number;
  readonly bytes: number;
}

const OWNER_LIMITS: Usage = {
  groups: OWNER_SHARE * CONSUMER_GROUP_COUNT_MAX,
  bytes: OWNER_SHARE * CONSUMER_GROUP_BYTES_MAX,
};

/** The amount of state that the consumer groups use. */
export class GroupQuota {
  readonly #getCapacity: () => number;
  #groups = new SubjectCounts();
  #bytes = new SubjectCounts();

  /** Creates an unused quota. `getCapacity` returns the maximum number of groups. */
  constructor(getCapacity: () => number) {
    this.#getCapacity = getCapacity;
  }

  /** The number of groups by owner. */
  get holdings(): Holdings {
    return this.#groups;
  }

  /** Returns the size of all groups, in total and by owner. */
  countBytes(): TableCounts {
    return {
      used: this.#bytes.total,
      limit: CONSUMER_GROUP_BYTES_MAX,
      holdings: this.#bytes,
      getQuota: (owner) => owner === "" ? Infinity : OWNER_LIMITS.bytes,
    };
  }

  /** Describes the limit that a change would exceed, or returns undefined. */
  check(owner: string, change: Usage): string | undefined {
    const total = findExceededLimit(change, {
      usage: { groups: this.#groups.total, bytes: this.#bytes.total },
      limits: { groups: this.#getCapacity(), bytes: CONSUMER_GROUP_BYTES_MAX },
    });
    if (total !== undefined) return `the limit of ${total} has been reached`;
    if (owner === "") return undefined;
    const own = findExceededLimit(change, {
      usage: { groups: this.#groups.get(owner), bytes: this.#bytes.get(owner) },
      limits: OWNER_LIMITS,
    });
    return own && `the limit of ${own} per user has been reached`;
  }

  /** Reports whether the changes of several owners fit together. */
  fitsAll(changes: readonly (Usage & { readonly owner: string })[]): boolean {
    const sum = (usages: readonly Usage[]) => ({
      groups: usages.reduce((total, { groups }) => total + groups, 0),
      bytes: usages.reduce((total, { bytes }) => total + bytes, 0),
    });
    return this.check("", sum(changes)) === undefined &&
      Map.groupBy(changes, ({ owner }) => owner).entries()
        .every(([owner, own]) => this.check(owner, sum(own)) === undefined);
  }

  /** Records a change. */
  add(owner: string, { groups, bytes }: Usage): void {
    this.#groups.add(owner, groups);
    this.#bytes.add(owner, bytes);
  }

  /** Takes over the usage of `source`, which must not be used afterwards. */
  adopt(source: GroupQuota): void {
    this.#groups = source.#groups;
    this.#bytes = source.#bytes;
  }
}

/** Returns the size of a group without its generation and offsets. */
export function groupBytes({ id, cursorName, owner }: GroupIdentity): number {
  return itemBytes([id, cursorName, owner]);
}

/** Returns the size of a generation, or 0 if there is none. */
export function generationBytes(generation: Generation | undefined): number {
  if (generation === undefined) return 0;
  const { protocolType, protocolName, leaderId, members } = generation;
  let bytes = itemBytes([protocolType, protocolName, leaderId]);
  for (const member of members) {
    const { id, instanceId = "", clientId, clientHost } = member;
    bytes += itemBytes([id, instanceId, clientId, clientHost]) +
      member.metadata.length + member.assignment.length;
  }
  return bytes;
}

/** Returns the difference in size between two generations, without measuring shared members. */
export function generationGrowth(
  previous: Generation | undefined,
  next: Generation | undefined,
): number {
  const shared = new Set(previous?.members).intersection(
    new Set(next?.members),
  );
  const measure = (generation: Generation | undefined) =>
    generationBytes(
      generation && {
        ...generation,
        members: generation.members.filter((member) => !shared.has(member)),
      },
    );
  return measure(next) - measure(previous);
}

/** Returns the size of an offset, or 0 if there is none. */
export function offsetBytes(
  details: Pick<OffsetDetails, "metadata"> | undefined,
): number {
  return details ? OFFSET_OVERHEAD_BYTES + utf8Bytes(details.metadata) : 0;
}

function itemBytes(strings: readonly string[]): number {
  return strings.reduce(
    (bytes, text) => bytes + utf8Bytes(text),
    ITEM_OVERHEAD_BYTES,
  );
}

function findExceededLimit(
  change: Usage,
  { usage, limits }: { readonly usage: Usage; readonly limits: Usage },
): string | undefined {
  const exceeded = (["groups", "bytes"] as const).find((unit) =>
    change[unit] > 0 && usage[unit] + change[unit] > limits[unit]
  );
  return exceeded && `${limits[exceeded]} ${exceeded}`;
}
