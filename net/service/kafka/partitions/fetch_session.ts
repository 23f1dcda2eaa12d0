/**
 * The partitions that a consumer fetches repeatedly (KIP-227). A partition is idle
 * if the consumer is at its end and knows its bounds, and active otherwise. A fetch
 * examines only the active partitions, and a commit activates those that it changes.
 */
import { ProglogError } from "../../../../core/errors.ts";
import type { LogId } from "../../../../core/ids.ts";
import type { CommitListener } from "../../../../core/replica/reads/commit_watchers.ts";
import type { RaftGroup } from "../../raft_group.ts";
import type { Call } from "../../types.ts";
import type {
  Fetched,
  FetchResult,
  PartitionRead,
  TopicKey,
} from "./fetch_types.ts";
import type { Outcome } from "../partition_lookup.ts";

/**
 * The interval at which a fetch examines all partitions. No commit announces that a
 * topic has expired, or that a follower can take over a partition.
 */
export const REFRESH_INTERVAL_MS = 30_000;
/** Estimated memory of a partition, and of a topic without its name. */
const ENTRY_BYTES = 512;

/** A partition of a session. */
interface Entry {
  read: PartitionRead;
  /** The bounds that the consumer has last received. Undefined after an error. */
  reported: Bounds | undefined;
  /** Set while the partition is idle. */
  stopWatching: (() => void) | undefined;
}

type Bounds = Pick<
  Fetched,
  "logId" | "lowestOffset" | "stableOffset" | "endOffset"
>;

/** Returns the estimated memory of a topic in a session. */
export function estimateTopicBytes(
  topicKey: TopicKey,
  partitionCount: number,
): number {
  if (partitionCount === 0) return 0;
  // Each read may come from another request, with its own copy of the name.
  const nameBytes = typeof topicKey === "string" ? 2 * topicKey.length : 0;
  return (partitionCount + 1) * (ENTRY_BYTES + nameBytes);
}

/** The state of a session. It serves one fetch at a time, and must be closed. */
export class FetchSession {
  /** Called when a commit has activated a partition. */
  onActivated: (() => void) | undefined;
  /** The entries by `PartitionRead.topicKey` and partition. */
  readonly #topics = new Map<TopicKey, Map<number, Entry>>();
  /** The active entries, in the order of service. It only grows during a fetch. */
  #active = new Set<Entry>();
  readonly #idle = new Map<LogId, Entry>();
  /** The plan's generation, the subject and the term for which partitions became idle. */
  #generation = 0;
  #subject: string | undefined;
  #term: AbortSignal | undefined;
  #refreshAtMs = -Infinity;
  #sizeBytes = 0;

  /** The estimated memory of the session. It is 0 if there are no partitions. */
  get sizeBytes(): number {
    return this.#sizeBytes;
  }

  /** Whether a fetch omits a partition that may receive records. */
  get hasIdlePartitions(): boolean {
    return this.#idle.size > 0;
  }

  /** Adds partitions of a topic, or replaces their reads. */
  update(topicKey: TopicKey, reads: readonly PartitionRead[]): void {
    this.#editTopic(topicKey, (entries) => {
      for (const read of reads) {
        const entry = entries.get(read.partition) ??
          { read, reported: undefined, stopWatching: undefined };
        entry.read = read;
        entries.set(read.partition, entry);
        this.#activate(entry);
      }
    });
  }

  /** Removes partitions of a topic. It ignores unknown ones. */
  forget(topicKey: TopicKey, partitions: readonly number[]): void {
    this.#editTopic(topicKey, (entries) => {
      for (const partition of partitions) {
        const entry = entries.get(partition);
        if (entry === undefined) continue;
        this.#unwatch(entry);
        this.#active.delete(entry);
        entries.delete(partition);
      }
    });
  }

  /** Removes all partitions. */
  close(): void {
    this.#activateAll();
    this.#active.clear();
    this.#topics.clear();
    this.#sizeBytes = 0;
  }

  /** Returns the reads that a fetch must examine. During a fetch, the list only grows. */
  listActive(raftGroup: RaftGroup, call: Call): PartitionRead[] {
    const { plan: { generation }, leaderTerm: { confirmed }, clock } =
      raftGroup;
    const { subject } = call.peer;
    const nowMs = clock.monotonicMs();
    if (
      nowMs >= this.#refreshAtMs || generation !== this.#generation ||
      subject !== this.#subject || confirmed !== this.#term
    ) {
      this.#generation = generation;
      this.#subject = subject;
      this.#term = confirmed;
      this.#refreshAtMs = nowMs + REFRESH_INTERVAL_MS;
      this.#activateAll();
    }
    return this.#listReads();
  }

  /**
   * Records the outcomes of the active reads, and returns those that the consumer
   * must receive. The caller must not have waited since `listActive`, or a commit
   * could be missed. The next fetch starts at `starvedLogId`.
   */
  complete(
    { replica }: RaftGroup,
    outcomes: readonly Outcome<Fetched>[],
    starvedLogId: LogId | undefined,
  ): FetchResult {
    const reads: PartitionRead[] = [];
    const changed: Outcome<Fetched>[] = [];
    let starved: Entry | undefined;
    let index = 0;
    for (const entry of this.#active) {
      const outcome = outcomes[index++]!;
      if (mustReport(outcome, entry.reported)) {
        reads.push(entry.read);
        changed.push(outcome);
        entry.reported = toBounds(outcome);
      }
      if (isAtEnd(outcome, entry.read) && !this.#idle.has(outcome.logId)) {
        this.#idle.set(outcome.logId, entry);
        entry.stopWatching = replica.watchCommits(
          [outcome.logId],
          this.#handleCommit,
        );
        this.#active.delete(entry);
      } else if (entry.reported && entry.reported.logId === starvedLogId) {
        starved = entry;
      }
    }
    if (starved !== undefined) this.#rotateTo(starved);
    return { reads, outcomes: changed };
  }

  /** Makes an entry the first, so that newly active ones queue behind all that wait. */
  #rotateTo(first: Entry): void {
    const active = [...this.#active];
    this.#active = new Set(active.splice(active.indexOf(first)).concat(active));
  }

  /** Records that the consumer gets an error for every partition, and returns all reads. */
  reset(): PartitionRead[] {
    this.#activateAll();
    for (const entry of this.#active) entry.reported = undefined;
    return this.#listReads();
  }

  #listReads(): PartitionRead[] {
    const reads: PartitionRead[] = [];
    for (const { read } of this.#active) reads.push(read);
    return reads;
  }

  readonly #handleCommit: CommitListener = (change, logId) => {
    if (change !== "records") return;
    if (logId === undefined) this.#activateAll();
    else this.#activate(this.#idle.get(logId)!);
    this.onActivated?.();
  };

  #editTopic(key: TopicKey, edit: (entries: Map<number, Entry>) => void): void {
    const entries = this.#topics.get(key) ?? new Map<number, Entry>();
    this.#sizeBytes -= estimateTopicBytes(key, entries.size);
    edit(entries);
    this.#sizeBytes += estimateTopicBytes(key, entries.size);
    if (entries.size === 0) this.#topics.delete(key);
    else this.#topics.set(key, entries);
  }

  #activateAll(): void {
    for (const entry of this.#idle.values()) this.#activate(entry);
  }

  #activate(entry: Entry): void {
    this.#unwatch(entry);
    this.#active.add(entry);
  }

  #unwatch(entry: Entry): void {
    if (entry.stopWatching === undefined) return;
    entry.stopWatching();
    entry.stopWatching = undefined;
    this.#idle.delete(entry.reported!.logId);
  }
}

/** Reports whether an outcome has an error, records, a redirect or new bounds. */
function mustReport(
  outcome: Outcome<Fetched>,
  reported: Bounds | undefined,
): boolean {
  return outcome instanceof ProglogError || outcome.parts.length > 0 ||
    outcome.followerId !== undefined || outcome.logId !== reported?.logId ||
    outcome.lowestOffset !== reported.lowestOffset ||
    outcome.stableOffset !== reported.stableOffset ||
    outcome.endOffset !== reported.endOffset;
}

/**
 * Reports whether a read stays empty until its log changes, at either isolation level.
 * Only the consumer advances a read, because it may discard the records that it gets.
 */
function isAtEnd(
  outcome: Outcome<Fetched>,
  read: PartitionRead,
): outcome is Fetched {
  return !(outcome instanceof ProglogError) &&
    read.offset === outcome.endOffset;
}

function toBounds(outcome: Outcome<Fetched>): Bounds | undefined {
  if (outcome instanceof ProglogError) return undefined;
  const { logId, lowestOffset, stableOffset, endOffset } = outcome;
  return { logId, lowestOffset, stableOffset, endOffset };
}
