/**
 * One log of a replica, as the handlers see it. Knows its id only: the log may be
 * deleted at any time, and is empty then.
 */
import type { Accepted, Proposal } from "../cluster/proposal.ts";
import type { LogId, Offset } from "../ids.ts";
import type { RecordsRequest } from "../log/record_run.ts";
import type { NewestRecords, ReplicaReader } from "./reader.ts";
import type { FreshRead } from "./types.ts";

/** What a log needs of the replica that has it. */
export interface LogOwner {
  readonly repaired: () => Promise<void>;
  propose(proposal: Proposal, logId: LogId): Promise<Accepted>;
  trim(before: Offset, logId: LogId): Promise<number>;
  reclaim(): Promise<number>;
  readBarrier(freshness: FreshRead, signal?: AbortSignal): Promise<void>;
}

export class ReplicaLog {
  readonly #replica: LogOwner;
  readonly #reader: ReplicaReader;
  readonly #id: LogId;

  constructor(replica: LogOwner, reader: ReplicaReader, id: LogId) {
    this.#replica = replica;
    this.#reader = reader;
    this.#id = id;
  }

  get id(): LogId {
    return this.#id;
  }

  get lowestOffset(): Offset {
    return this.#reader.lowestOffset(this.#id);
  }

  get nextOffset(): Offset {
    return this.#reader.nextOffset(this.#id);
  }

  propose(proposal: Proposal): Promise<Accepted> {
    return this.#replica.propose(proposal, this.#id);
  }

  read(request: RecordsRequest) {
    return this.#reader.read(this.#id, request);
  }

  offsetAtTime(timeMs: number): Offset {
    return this.#reader.offsetAtTime(this.#id, timeMs);
  }

  newest(bytes: number): Promise<NewestRecords> {
    return this.#reader.newest(this.#id, bytes);
  }

  whenReadable(from: Offset, signal: AbortSignal): Promise<void> {
    return this.#reader.whenReadable(this.#id, from, signal);
  }

  readBarrier(freshness: FreshRead, signal?: AbortSignal): Promise<void> {
    return this.#replica.readBarrier(freshness, signal);
  }

  /** As `Replica.trim`. */
  trim(before: Offset): Promise<number> {
    return this.#replica.trim(before, this.#id);
  }

  /** As `Replica.reclaim`. */
  reclaim(): Promise<number> {
    return this.#replica.reclaim();
  }

  repaired(): Promise<void> {
    return this.#replica.repaired();
  }
}
