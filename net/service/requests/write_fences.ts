/**
 * Keeps the writes of each client in order. A write whose outcome is unknown may only be
 * delayed, in the network or on a node. It must not take effect after a later write of
 * its client, whose value it would replace.
 *
 * A client stamps each write with its ID and an epoch, which it raises after each unknown
 * outcome. The leader remembers the highest epoch of a client in memory, and nothing while
 * that is 0. The stamp also names the table in which the epoch counts: the leader's term,
 * and a generation that rises when the table is full. A leader refuses the stamps of every
 * other table, so it can forget a table at any time. A client that still waits sends a
 * refused write again with a new stamp; a delayed write has nobody to do that.
 *
 * Invariants:
 * 1. A write starts only on the leader, and only if its stamp names the current table.
 * 2. A write starts only if no write of its client with a higher epoch has arrived for
 *    that table.
 * 3. A write starts only after all writes of its client with a lower epoch have ended on
 *    this node. It waits for them until its deadline.
 * 4. A node sends a stamped write to the leader again only if it was not done
 *    (forward.ts), so the client learns of every attempt that may be delayed. A produce
 *    stream is exempt, because its sequence numbers identify a delayed duplicate.
 *
 * For example, with stamps as epoch/term:
 *
 *   client                              leader
 *   "old" 0/7 is delayed, times out
 *   "new" 1/7  ---------------------->  stores epoch 1, and runs "new"
 *              "old" arrives -------->  refuses it: epoch 0 is below 1
 *                                       another node is elected, with an empty table
 *              or it arrives now ---->  refuses it: term 7 is not 8
 *   "next" 1/7 ---------------------->  refuses it, and names term 8
 *   "next" 1/8 ---------------------->  stores epoch 1, and runs "next"
 */
import { WRITE_FENCE } from "../../../core/call_headers.ts";
import { ProglogError } from "../../../core/errors.ts";
import { FENCED_CLIENTS_MAX } from "../../../core/limits.ts";
import {
  type FenceStamp,
  parseStamp,
  staleStampError,
} from "../../write_fence.ts";
import type { GroupReplica } from "../replica.ts";
import type { Call } from "../types.ts";

type Leadership = Pick<GroupReplica, "isLeader" | "isFencedLeader" | "term">;

/** The writes of one client that are running on this node. */
interface RunningWrites {
  /** Their epoch, which is the same for all by invariant 3. */
  readonly epoch: number;
  count: number;
  /** The callbacks of the later writes that wait for them. */
  waiters: Set<() => void> | undefined;
}

/** Returns the stamp of a call, if it has one. Throws `invalid_argument`. */
export function readStamp(
  { metadata }: Pick<Call, "metadata">,
): FenceStamp | undefined {
  const value = metadata.get(WRITE_FENCE);
  return value === undefined ? undefined : parseStamp(value);
}

/** The epochs of the clients of one leader, and their running writes. */
export class WriteFences {
  readonly #replica: Leadership;
  readonly #clientsMax: number;
  #term = 0;
  #generation = 0;
  /** The highest epoch of each client that has one above 0. */
  readonly #epochs = new Map<string, number>();
  readonly #running = new Map<string, RunningWrites>();

  constructor(replica: Leadership, clientsMax = FENCED_CLIENTS_MAX) {
    this.#replica = replica;
    this.#clientsMax = clientsMax;
  }

  /**
   * Runs a write in its client's order. Rejects with the outcome "not_done" if its stamp
   * is stale, this node is not the leader, or the call ends while it waits.
   */
  async run<Response>(
    call: Pick<Call, "signal">,
    stamp: FenceStamp,
    write: () => Promise<Response>,
  ): Promise<Response> {
    for (;;) {
      this.#admit(stamp);
      const earlier = this.#running.get(stamp.clientId);
      if (earlier === undefined || earlier.epoch === stamp.epoch) break;
      await waitForEnd(earlier, call.signal);
    }
    const running = this.#begin(stamp);
    try {
      return await write();
    } finally {
      this.#end(stamp, running);
    }
  }

  /**
   * Resolves when the writes of a stream need not wait on this node. Rejects like `run`,
   * except on a follower.
   */
  async waitForTurn(
    call: Pick<Call, "signal">,
    stamp: FenceStamp,
  ): Promise<void> {
    if (!this.#replica.isLeader) return;
    await this.run(call, stamp, () => Promise.resolve());
  }

  /** Throws like `run` if a running write that has had no effect must not continue. */
  check(call: Pick<Call, "metadata">): void {
    const stamp = readStamp(call);
    if (stamp !== undefined) this.#admit(stamp);
  }

  /** Counts a running write as running until `work` settles, although its call ends. */
  extend(call: Pick<Call, "metadata">, work: Promise<unknown>): void {
    const stamp = readStamp(call);
    if (stamp === undefined) return;
    const running = this.#begin(stamp);
    const end = (): void => this.#end(stamp, running);
    work.then(end, end);
  }

  /** Stores the epoch of a stamp, or throws. */
  #admit({ clientId, epoch, term, generation }: FenceStamp): void {
    const replica = this.#replica;
    if (!replica.isLeader && !replica.isFencedLeader) throw notLeaderError();
    if (replica.term !== this.#term) this.#startTable(replica.term, 0);
    const highestEpoch = this.#epochs.get(clientId) ?? 0;
    const isCurrent = term === this.#term && generation === this.#generation;
    if (!isCurrent || epoch < highestEpoch) throw this.#refuse(highestEpoch);
    if (epoch === highestEpoch) return;
    if (highestEpoch === 0 && this.#epochs.size >= this.#clientsMax) {
      this.#startTable(this.#term, this.#generation + 1);
      throw this.#refuse(epoch);
    }
    this.#epochs.set(clientId, epoch);
  }

  #startTable(term: number, generation: number): void {
    this.#term = term;
    this.#generation = generation;
    this.#epochs.clear();
  }

  #refuse(epoch: number): ProglogError {
    const table = { term: this.#term, generation: this.#generation };
    return staleStampError({ epoch, ...table });
  }

  #begin({ clientId, epoch }: FenceStamp): RunningWrites {
    const running = this.#running.get(clientId) ??
      { epoch, count: 0, waiters: undefined };
    running.count += 1;
    this.#running.set(clientId, running);
    return running;
  }

  #end({ clientId }: FenceStamp, running: RunningWrites): void {
    running.count -= 1;
    if (running.count > 0) return;
    this.#running.delete(clientId);
    for (const wake of running.waiters ?? []) wake();
  }
}

/** Resolves when the writes have ended. Rejects when the signal is aborted. */
function waitForEnd(
  running: RunningWrites,
  signal: AbortSignal,
): Promise<void> {
  const waiters = running.waiters ??= new Set();
  return new Promise((resolve, reject) => {
    const wake = (): void => {
      waiters.delete(wake);
      signal.removeEventListener("abort", wake);
      if (signal.aborted) reject(earlierWriteError());
      else resolve();
    };
    waiters.add(wake);
    signal.addEventListener("abort", wake);
    if (signal.aborted) wake();
  });
}

function earlierWriteError(): ProglogError {
  return new ProglogError(
    "deadline_exceeded",
    "Cannot start the write: an earlier one of its client is still running",
    { outcome: "not_done" },
  );
}

function notLeaderError(): ProglogError {
  return new ProglogError(
    "not_leader",
    "Cannot run the write: this node is not the leader",
    { outcome: "not_done" },
  );
}
