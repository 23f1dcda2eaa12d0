/**
 * Limits the number and size of the consumer groups, in total and for each owner.
 * The sizes decide whether a command is rejected, so their formulas are permanent.
 */
import {
  CONSUMER_GROUP_BYTES_MAX,
  CONSUMER_GROUP_COUNT_MAX,
} from "../limits.ts";
import { utf8Bytes } from "./consumer_group_codec.ts";
import type {
  Generation,
  GroupIdentity,
  OffsetDetails,
} from "./consumer_group_types.ts";

/** The size that a group, generation or member counts in addition to its strings. */
const ITEM_OVERHEAD_BYTES = 32;
/** The size that an offset counts in addition to its metadata. */
const OFFSET_OVERHEAD_BYTES = 16;
/** The share of each limit that one authenticated subject may use. */
const OWNER_SHARE = 0.5;

/** An amount of state, or a change of it. */
export interface Usage {
  readonly groups: number;
  readonly bytes: number;
}

const NO_USAGE: Usage = { groups: 0, bytes: 0 };

/** The amount of state that the consumer groups use. */
export class GroupQuota {
  #total = NO_USAGE;
  readonly #byOwner = new Map<string, Usage>();

  /** Describes the limit that a change would exceed, or returns undefined. */
  check(owner: string, change: Usage): string | undefined {
    const total = findExceededLimit(this.#total, change, 1);
    if (total !== undefined) return `the limit of ${total} has been reached`;
    if (owner === "") return undefined;
    const usage = this.#byOwner.get(owner) ?? NO_USAGE;
    const own = findExceededLimit(usage, change, OWNER_SHARE);
    return own && `the limit of ${own} per subject has been reached`;
  }

  /** Records a change. */
  add(owner: string, change: Usage): void {
    this.#total = sum(this.#total, change);
    const usage = sum(this.#byOwner.get(owner) ?? NO_USAGE, change);
    if (usage.groups === 0) this.#byOwner.delete(owner);
    else this.#byOwner.set(owner, usage);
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

/** Returns the size of an offset, or 0 if there is none. */
export function offsetBytes(details: OffsetDetails | undefined): number {
  return details ? OFFSET_OVERHEAD_BYTES + utf8Bytes(details.metadata) : 0;
}

function itemBytes(strings: readonly string[]): number {
  return strings.reduce(
    (bytes, text) => bytes + utf8Bytes(text),
    ITEM_OVERHEAD_BYTES,
  );
}

function findExceededLimit(
  usage: Usage,
  change: Usage,
  share: number,
): string | undefined {
  const countMax = share * CONSUMER_GROUP_COUNT_MAX;
  const bytesMax = share * CONSUMER_GROUP_BYTES_MAX;
  const { groups, bytes } = sum(usage, change);
  if (change.groups > 0 && groups > countMax) return `${countMax} groups`;
  if (change.bytes > 0 && bytes > bytesMax) return `${bytesMax} bytes`;
  return undefined;
}

function sum(a: Usage, b: Usage): Usage {
  return { groups: a.groups + b.groups, bytes: a.bytes + b.bytes };
}
