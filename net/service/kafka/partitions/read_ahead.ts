/**
 * Holds the records that were read for a consumer before it requested them: its next
 * response, and the rest of each entry that exceeded the limit of its partition. They
 * replace only the read, so every fetch is still authorized, limited and looked up.
 *
 * Invariants:
 * 1. Records are held only below the stable offset, so no abort can hide them later.
 * 2. They are served only if every input of their read is unchanged.
 * 3. They are freed under memory pressure, when unused, and when the connection closes.
 */
import { onAbort } from "../../../../core/abort_listeners.ts";
import { releaseBytes } from "../../../../core/bytes/releasable_bytes.ts";
import type { LogId } from "../../../../core/ids.ts";
import { afterPoll } from "../../../../core/timing/time.ts";
import type { RaftGroup } from "../../raft_group.ts";
import type { Call } from "../../types.ts";
import type { Chunk, ReadPosition } from "./fetch_types.ts";

/** The size from which a connection holds no further records. */
const HELD_BYTES_MAX = 8 * 1024 * 1024;
/** The minimum time for which unused records are held. They are freed within twice that. */
const HOLD_MS = 2_500;

/** Consecutive chunks of a partition, and the inputs of their read. */
interface Queue {
  readonly chunks: Chunk[];
  readonly inputs: readonly unknown[];
  usedAtMs: number;
}

/** The records that are held for one connection. */
export class ReadAhead {
  readonly #raftGroup: RaftGroup;
  readonly #memory: Call["spareMemory"];
  readonly #queues = new Map<LogId, Queue>();
  #heldBytes = 0;
  /** The number of consecutive responses that left records unread and wasted none. */
  #streak = 0;
  #respondedAtMs = -Infinity;
  /** A counter whose increase cancels the preparation of a response. */
  #generation = 0;
  #cancelExpiry: (() => void) | undefined;

  /** Creates the state of a connection, which has closed when the call's signal aborts. */
  constructor(raftGroup: RaftGroup, { spareMemory, signal }: Call) {
    this.#raftGroup = raftGroup;
    this.#memory = spareMemory;
    onAbort(signal, this.#clear);
  }

  /** The size of further records that may be held. It is 0 unless the consumer is behind. */
  get freeBytes(): number {
    const spareBytes = this.#streak > 0 ? this.#memory?.spareBytes ?? 0 : 0;
    return Math.max(0, Math.min(spareBytes, HELD_BYTES_MAX - this.#heldBytes));
  }

  /** Records the start of a fetch, which supersedes a preparation that has not run. */
  beginFetch(): void {
    this.#generation += 1;
    if (this.#nowMs - this.#respondedAtMs > HOLD_MS) this.#streak = 0;
  }

  /**
   * Records a response. `prepare` is set if the consumer is behind, and runs after the
   * write if it reads steadily. If it returns a load, it runs once more after that.
   */
  endFetch(prepare?: () => Promise<void> | undefined): void {
    this.#streak = prepare === undefined ? 0 : this.#streak + 1;
    this.#respondedAtMs = this.#nowMs;
    if (!prepare || this.#streak < 2 || this.freeBytes === 0) return;
    const generation = this.#generation;
    const run = () => generation === this.#generation ? prepare() : undefined;
    afterPoll(this.#raftGroup.scheduler, () => void run()?.then(run));
  }

  /** Returns the chunk at a position. It frees the partition's chunks if they are stale. */
  peek(position: ReadPosition): Chunk | undefined {
    const { logId } = position.partition;
    const queue = this.#queues.get(logId);
    if (queue === undefined) return undefined;
    const isValid = queue.chunks[0]!.offset === position.offset &&
      listInputs(position).every((input, n) => input === queue.inputs[n]);
    if (!isValid) this.#discard(logId);
    return isValid ? queue.chunks[0] : undefined;
  }

  /** Removes the chunk that `peek` has returned. The caller becomes its owner. */
  shift(logId: LogId): void {
    const queue = this.#queues.get(logId)!;
    this.#charge(queue.chunks.shift()!, -1);
    queue.usedAtMs = this.#nowMs;
    if (queue.chunks.length === 0) this.#queues.delete(logId);
  }

  /** Holds chunks that were read in this turn, before any others of their partition. */
  unshift(position: ReadPosition, added: readonly Chunk[]): void {
    const { logId, log: { contentVersion, stableOffset } } = position.partition;
    if (!contentVersion || added.at(-1)!.endOffset > stableOffset) return;
    for (const chunk of added) this.#charge(chunk, 1);
    const chunks = added.concat(this.#queues.get(logId)?.chunks ?? []);
    const inputs = listInputs(position);
    this.#queues.set(logId, { chunks, inputs, usedAtMs: this.#nowMs });
    this.#scheduleExpiry();
  }

  get #nowMs(): number {
    return this.#raftGroup.clock.monotonicMs();
  }

  /** Frees the chunks of a partition, which were read in vain, and pauses reading ahead. */
  #discard(logId: LogId): void {
    for (const chunk of this.#queues.get(logId)!.chunks) {
      this.#charge(chunk, -1);
      chunk.parts.forEach(releaseBytes);
    }
    this.#queues.delete(logId);
    this.#streak = 0;
  }

  #charge({ parts }: Chunk, sign: 1 | -1): void {
    for (const { buffer } of parts) this.#heldBytes += sign * buffer.byteLength;
    this.#memory?.setCachedBytes(this.#clear, this.#heldBytes);
  }

  #scheduleExpiry(): void {
    this.#cancelExpiry ??= this.#raftGroup.scheduler.after(HOLD_MS, () => {
      this.#cancelExpiry = undefined;
      for (const [logId, { usedAtMs }] of this.#queues) {
        if (this.#nowMs - usedAtMs >= HOLD_MS) this.#discard(logId);
      }
      if (this.#queues.size > 0) this.#scheduleExpiry();
    });
  }

  readonly #clear = (): void => {
    this.#generation += 1;
    this.#cancelExpiry?.();
    this.#cancelExpiry = undefined;
    for (const logId of this.#queues.keys()) this.#discard(logId);
  };
}

/** Returns the values on which the records at an offset and their encoding depend. */
function listInputs({ partition, bytesMax, request }: ReadPosition): unknown[] {
  const state = [partition.log.contentVersion, partition.settings];
  const limits = [bytesMax, request.bytesMax, request.firstBatchBytesMax];
  return [...state, ...limits, ...Object.values(request.encoder.consumer)];
}
