/**
 * Writes the offsets of consumer groups on the leader. One command is in flight at
 * a time, and the commits that arrive meanwhile share the next one. Commits are
 * applied in the order of their arrival.
 */
import { utf8Bytes } from "../../../../core/bytes/bytes.ts";
import type { GroupCommit } from "../../../../core/cluster/groups/consumer_group_codec.ts";
import { groupBytes } from "../../../../core/cluster/groups/consumer_group_quota.ts";
import type {
  CommittedOffset,
  GroupIdentity,
} from "../../../../core/cluster/groups/consumer_group_types.ts";
import {
  OFFSET_RESULTS,
  type OffsetResult,
} from "../../../../core/cluster/groups/consumer_groups.ts";
import { assert } from "../../../../core/assert.ts";
import { ProglogError } from "../../../../core/errors.ts";
import type { GroupReplica } from "../../replica.ts";
import { changeGroups, PAYLOAD_BYTES_MAX } from "./group_store.ts";
import { isTableGrowthError } from "../../../../core/cluster/tables.ts";
import { type Claim, findGroupClaims } from "../../limits/table_claims.ts";

/** The size of the queue at which further commits are rejected. */
const QUEUED_BYTES_MAX = 8 * 1024 * 1024;
/** Maximum encoded size of an offset without its metadata. */
const OFFSET_BYTES_MAX = 20;

/** The result of one offset, or the error of the table that has no space for it. */
export type WriteResult = OffsetResult | ProglogError;

/** The part of a commit that fits in one command. */
interface Slice extends GroupCommit {
  readonly offsets: CommittedOffset[];
  /** An upper bound on the encoded size. */
  sizeBytes: number;
}

interface QueuedSlice extends Slice {
  readonly kind: "commit" | "import";
  /** The leadership under which the commit was accepted. */
  readonly leaderTerm: AbortSignal;
  readonly written: PromiseWithResolvers<readonly WriteResult[]>;
  /** The reason why the slice may not create its group or cursors, if any. */
  limitError?: ProglogError;
}

/** The commits of consumer groups that have not been applied yet. */
export class OffsetWriter {
  readonly #replica: GroupReplica;
  readonly #queue: QueuedSlice[] = [];
  /** The end of the latest unfinished commit of each group, and the owner that it names. */
  readonly #lastWrites = new Map<
    string,
    { readonly end: Promise<unknown>; readonly owner: string }
  >();
  #queuedBytes = 0;
  #isWriting = false;

  constructor(replica: GroupReplica) {
    this.#replica = replica;
  }

  /**
   * Returns a promise that resolves when the current commits of a group have
   * succeeded or failed, or undefined if there are none.
   */
  pending(groupId: string): Promise<unknown> | undefined {
    return this.#lastWrites.get(groupId)?.end;
  }

  /** Returns the owner that a group's commits in flight name, if there are any. */
  pendingOwner(groupId: string): string | undefined {
    return this.#lastWrites.get(groupId)?.owner;
  }

  /**
   * Queues a commit, and resolves to the result of each offset. If it rejects,
   * some offsets may have been stored. Throws `overloaded` if the queue is full.
   */
  write(
    { group, offsets }: GroupCommit,
    leaderTerm: AbortSignal,
    kind: QueuedSlice["kind"] = "commit",
  ): Promise<readonly WriteResult[]> {
    if (this.#queuedBytes >= QUEUED_BYTES_MAX) {
      throw new ProglogError(
        "overloaded",
        "Cannot commit the offsets: too many commits are waiting",
      );
    }
    const writes = splitOffsets(group, offsets).map((slice) => {
      const written = Promise.withResolvers<readonly WriteResult[]>();
      this.#queue.push({ ...slice, kind, leaderTerm, written });
      this.#queuedBytes += slice.sizeBytes;
      return written.promise;
    });
    const end = Promise.allSettled(writes).then(() => {
      if (this.#lastWrites.get(group.id)?.end === end) {
        this.#lastWrites.delete(group.id);
      }
    });
    this.#lastWrites.set(group.id, { end, owner: group.owner });
    if (!this.#isWriting) void this.#drain();
    return end.then(() => Promise.all(writes)).then((lists) => lists.flat());
  }

  /** Writes until the queue is empty. It never rejects. */
  async #drain(): Promise<void> {
    this.#isWriting = true;
    while (this.#queue.length > 0) {
      const batch = this.#takeBatch();
      await this.#writeBatch(batch).catch((error) => {
        for (const { written } of batch) written.reject(error);
      });
    }
    this.#isWriting = false;
  }

  #takeBatch(): QueuedSlice[] {
    let count = 0;
    let bytes = 0;
    for (const { kind, sizeBytes } of this.#queue) {
      if (kind !== this.#queue[0]!.kind) break;
      if (count > 0 && bytes + sizeBytes > PAYLOAD_BYTES_MAX) break;
      count += 1;
      bytes += sizeBytes;
    }
    this.#queuedBytes -= bytes;
    return this.#queue.splice(0, count);
  }

  async #writeBatch(batch: readonly QueuedSlice[]): Promise<void> {
    const { tables } = this.#replica;
    const reserved: Claim[] = [];
    try {
      for (const slice of batch) {
        const logIds = slice.offsets.map(({ logId }) => logId);
        const claims = findGroupClaims(this.#replica, slice.group, logIds);
        if (claims.length === 0) continue;
        try {
          tables.reserve(claims);
          reserved.push(...claims);
        } catch (error) {
          if (!isTableGrowthError(error)) throw error;
          slice.limitError = error;
        }
      }
      await this.#commit(batch);
    } finally {
      tables.release(reserved);
    }
  }

  async #commit(batch: readonly QueuedSlice[]): Promise<void> {
    // Another leader may have accepted newer commits since a term ended.
    for (const { leaderTerm, written } of batch) {
      if (leaderTerm.aborted) written.reject(leaderTerm.reason);
    }
    const slices = batch.filter(({ leaderTerm }) => !leaderTerm.aborted);
    const admitted = slices.map((slice) => this.#selectAdmitted(slice));
    const commits = admitted.filter(({ offsets }) => offsets.length > 0);
    const codes = commits.length === 0
      ? []
      : await changeGroups(this.#replica, { kind: batch[0]!.kind, commits });
    let position = 0;
    for (const [index, { offsets, written, limitError }] of slices.entries()) {
      const proposed = new Set(limitError && admitted[index]!.offsets);
      written.resolve(
        offsets.map((offset) =>
          limitError && !proposed.has(offset)
            ? limitError
            : toResult(codes[position++])
        ),
      );
    }
  }

  /** Returns the part of a slice to propose. At a limit, existing offsets still move. */
  #selectAdmitted(slice: QueuedSlice): GroupCommit {
    if (slice.limitError === undefined) return slice;
    const stored = this.#replica.consumerGroups.get(slice.group.id)?.offsets;
    const offsets = slice.offsets.filter(({ logId }) => stored?.has(logId));
    return { group: slice.group, offsets };
  }
}

/** Divides the offsets of a group into slices that each fit in a command. */
export function splitOffsets(
  group: GroupIdentity,
  offsets: readonly CommittedOffset[],
  bytesMax: number = PAYLOAD_BYTES_MAX,
): Slice[] {
  const slices: Slice[] = [];
  for (const offset of offsets) {
    const bytes = OFFSET_BYTES_MAX + utf8Bytes(offset.metadata);
    let slice = slices.at(-1);
    if (slice === undefined || slice.sizeBytes + bytes > bytesMax) {
      slice = { group, offsets: [], sizeBytes: groupBytes(group) };
      slices.push(slice);
    }
    slice.offsets.push(offset);
    slice.sizeBytes += bytes;
  }
  return slices;
}

function toResult(code: number | undefined): OffsetResult {
  const result = OFFSET_RESULTS[code ?? -1];
  assert(result !== undefined, "A commit has no result");
  return result;
}
