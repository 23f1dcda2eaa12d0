/**
 * The leader's record of one follower's replication progress. As in etcd/raft,
 * a follower is in one of three states:
 * - probe: the last matching index is unknown, so one append is sent at a time.
 * - replicate: appends are pipelined, up to the limits on in-flight data.
 * - snapshot: the follower needs compacted entries, so it receives a snapshot,
 *   one chunk at a time.
 *
 * replication.ts decides what to send.
 */
import { type LogIndex, logIndex, type LogPoint } from "../ids.ts";

/** An append that was sent and is not yet acknowledged. */
interface InflightAppend {
  readonly lastIndex: LogIndex;
  readonly sizeBytes: number;
}

/** The replication state of one follower, as seen by the leader. */
export class Progress {
  state: "probe" | "replicate" | "snapshot" = "probe";
  /**
   * The highest index known to be durable on the follower and to match the
   * leader's log.
   */
  matchIndex: LogIndex = logIndex(0);
  /** The index of the next entry to send. */
  nextIndex: LogIndex;
  /**
   * The last entry that the follower probably has, according to its last rejection. It
   * serves only the status, while the follower has not acknowledged anything.
   */
  presumedIndex: LogIndex;
  /** The commit index last sent to the follower. */
  sentCommitIndex: LogIndex = logIndex(0);
  /** Whether the follower wants to be notified of commits immediately. */
  awaitsCommits = true;
  /**
   * The time of the last message from the follower in this term, or the time at
   * which tracking began.
   */
  lastContactAtMs: number;
  /** Whether the follower has sent any message in this term. */
  hasResponded = false;
  /**
   * The time from the start of the leader's write to the follower's acknowledgement,
   * for the last entries that the follower synced before the leader.
   */
  writeLatencyMs = 0;
  /** The latest heartbeat round that the follower has acknowledged. */
  acknowledgedRound = 0;
  /**
   * The time at which the outstanding probe or snapshot chunk was sent, if
   * there is one.
   */
  outstandingSinceMs: number | undefined;
  /** The time of the last out-of-band retransmission. */
  lastRetransmitAtMs = -Infinity;
  /**
   * The snapshot being sent and the number of bytes that the follower has. Set
   * only in the snapshot state.
   */
  snapshot: { readonly start: LogPoint; position: number } | undefined;
  /**
   * The highest index that the follower acknowledged and then lost. Cleared
   * when it catches up.
   */
  lostIndex: LogIndex | undefined;
  /** The heartbeat round in which the loss was detected. */
  lostRound = 0;
  /**
   * The index of the entry that removes this member, and the deadline for
   * replicating to it. Undefined unless it is being removed.
   */
  removal:
    | { readonly index: LogIndex; readonly deadlineMs: number }
    | undefined;
  #inflight: InflightAppend[] = [];
  #inflightBytes = 0;
  /** The time at which the last append was sent. */
  #lastSentAtMs = 0;
  /**
   * The time at which the match index last advanced, or an append was sent
   * while none was in flight.
   */
  #lastProgressAtMs = 0;

  constructor(options: { nextIndex: LogIndex; nowMs: number }) {
    this.nextIndex = options.nextIndex;
    this.presumedIndex = logIndex(options.nextIndex - 1);
    this.lastContactAtMs = options.nowMs;
  }

  /** The total size of the unacknowledged appends. */
  get inflightBytes(): number {
    return this.#inflightBytes;
  }

  /** The number of unacknowledged appends. */
  get inflightCount(): number {
    return this.#inflight.length;
  }

  /**
   * The time at which the newest in-flight append was sent, or undefined if
   * none is in flight.
   */
  get inflightSentAtMs(): number | undefined {
    return this.#inflight.length > 0 ? this.#lastSentAtMs : undefined;
  }

  /**
   * The time since which the in-flight appends have made no progress, or
   * undefined if none is in flight.
   */
  get stalledSinceMs(): number | undefined {
    return this.#inflight.length > 0 ? this.#lastProgressAtMs : undefined;
  }

  /** Enters the probe state and resumes after the match index. */
  becomeProbe(): void {
    this.state = "probe";
    this.nextIndex = logIndex(this.matchIndex + 1);
    this.#clearInflight();
  }

  /** Enters the replicate state and resumes after the match index. */
  becomeReplicate(): void {
    this.state = "replicate";
    this.nextIndex = logIndex(this.matchIndex + 1);
    this.#clearInflight();
  }

  /** Enters the snapshot state and starts sending the snapshot at `start`. */
  becomeSnapshot(start: LogPoint): void {
    this.state = "snapshot";
    this.#clearInflight();
    this.snapshot = { start, position: 0 };
  }

  /** Records that the entries up to `append.lastIndex` were sent. */
  recordSent(append: InflightAppend & { nowMs: number }): void {
    this.nextIndex = logIndex(append.lastIndex + 1);
    if (this.#inflight.length === 0) this.#lastProgressAtMs = append.nowMs;
    this.#inflight.push(append);
    this.#inflightBytes += append.sizeBytes;
    this.#lastSentAtMs = append.nowMs;
  }

  /**
   * Records an acknowledgement, and reports whether the match index advanced.
   */
  recordAccepted(matchIndex: LogIndex, nowMs: number): boolean {
    while ((this.#inflight[0]?.lastIndex ?? Infinity) <= matchIndex) {
      this.#inflightBytes -= this.#inflight.shift()?.sizeBytes ?? 0;
    }
    if (this.nextIndex <= matchIndex) this.nextIndex = logIndex(matchIndex + 1);
    if (matchIndex <= this.matchIndex) return false;
    this.matchIndex = matchIndex;
    this.#lastProgressAtMs = nowMs;
    if (matchIndex >= (this.lostIndex ?? Infinity)) this.lostIndex = undefined;
    return true;
  }

  /**
   * Records that the follower lost acknowledged entries, and probes again from
   * the end of its log.
   */
  recordLostEntries(
    report: { lastIndex: LogIndex; currentRound: number },
  ): void {
    this.lostIndex = logIndex(Math.max(this.lostIndex ?? 0, this.matchIndex));
    this.lostRound = report.currentRound;
    const lastIndex = Math.min(this.matchIndex, report.lastIndex);
    this.matchIndex = logIndex(0);
    this.sentCommitIndex = logIndex(0);
    this.becomeProbe();
    this.nextIndex = logIndex(lastIndex + 1);
    this.presumedIndex = logIndex(lastIndex);
  }

  /**
   * Records a rejected append and probes from `nextIndex`, but never at or
   * below the match index.
   */
  recordRejected(nextIndex: LogIndex): void {
    this.becomeProbe();
    if (nextIndex > this.nextIndex) this.nextIndex = nextIndex;
    this.presumedIndex = logIndex(this.nextIndex - 1);
  }

  #clearInflight(): void {
    this.#inflight = [];
    this.#inflightBytes = 0;
    this.outstandingSinceMs = undefined;
    this.snapshot = undefined;
  }
}
