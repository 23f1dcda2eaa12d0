/**
 * The state machine of one partition of a copy from Kafka.
 *
 *   unchecked   The target's tail has not been compared with the source. A partition
 *               starts here, and returns after a failure, another writer's append or
 *               a change of the source's leader, which may have lost records.
 *   copying     The target ends at `nextOffset`, and its tail is the source's.
 *   moved       The target has all of the source, and other records after them. The
 *               state is final, but a change of leader makes it compare the tail again.
 *
 * 1. Only the state "copying" changes records, so nothing follows a foreign record.
 * 2. An append starts at `nextOffset`, and is conditional on the log's ID, its end and the
 *    pause of its retention. It is therefore safe to repeat, and to run beside another copy.
 * 3. The offsets that the source has deleted before they were copied become a gap, but
 *    only through `skipDeleted`, after its caller has checked the target's readers.
 */
import { assert } from "../../../../core/assert.ts";
import { isProglogError, ProglogError } from "../../../../core/errors.ts";
import type { OffsetRange } from "../../../../core/pack/run.ts";
import type { LogInfo, ProglogClient } from "../../../../net/client/mod.ts";
import type {
  CommittedRange,
  PartitionEnds,
  TopicMetadata,
} from "../../../../net/kafka_client/types.ts";
import { type CopyLabels, readLabels } from "./labels.ts";
import type { Verdict } from "./verify.ts";

const FIRST_DIFFERENCE = ". The first difference is at offset ";
/** The messages of the target's limits, each with its remedy. */
const LIMIT_REMEDIES = [
  [
    /max\.message\.bytes$/,
    "Change that setting on the source, because the copy takes it from there",
  ],
  [
    /^Cannot import .*(header name that|the timestamp of record)/,
    "The target cannot store this record. Leave the topic out with `--exclude TOPIC`, and move it with a program that corrects the record",
  ],
  [
    /^Cannot import .*decompresses to more than/,
    "No setting raises that limit. Leave the topic out with `--exclude TOPIC`, and move it with MirrorMaker, which writes smaller batches",
  ],
] as const;

type Range = Omit<CommittedRange, "ends">;

/** The stable offset of the source at a time. */
interface Sample {
  readonly offset: number;
  readonly timeMs: number;
}

/** A conflict whose start has been located. */
interface Difference {
  /** The offset at which a check has found it. */
  readonly found: number;
  /** The first offset that differs. */
  readonly first: number;
  /** Whether compaction explains both offsets. */
  readonly isCompaction: boolean;
  /** Whether compaction explains the first one. */
  readonly startsByCompaction: boolean;
}

/** The offset from which a log has records that no copy has added. */
export interface OwnRecordsStart {
  readonly offset: number;
  /** Whether it may be too low, because it comes from the stored label of a killed copy. */
  readonly isUncertain?: boolean;
}

/** The copy of one partition. */
export class PartitionCopy {
  state: "unchecked" | "copying" | "moved" = "unchecked";
  /** The reason why the copy does not advance. */
  error: ProglogError | undefined;
  ends: PartitionEnds = { startOffset: 0, stableOffset: 0, endOffset: 0 };
  /** The end of the leader's log just before the last check, or 0 if the source does not tell it. */
  leaderEnd = 0;
  /** The first stable offset that was seen. The copy has caught up when it is there. */
  goalOffset: number | undefined;
  /** The end of the offsets that are known to be from the source. */
  nextOffset: number;
  /** The offset of the next fetch, which may be one range ahead of `nextOffset`. */
  offset = 0;
  verdict: Verdict[number] | undefined;
  /** A time at which the source had no record that is not verified now. */
  verifiedMs = -Infinity;
  #sample: Sample | undefined;
  /** The last conflict that was located. It holds until the source may have been truncated again. */
  #difference: Difference | undefined;
  /** The result of `describeLeader` at the last refresh. */
  leader = "";
  /** Whether the tails have been found equal under that leader. */
  #isCompared = false;
  /** Whether `nextOffset` is from a comparison of this run, and not from the label. */
  #hasResumed = false;

  constructor(
    readonly topic: string,
    readonly partition: number,
    public log: LogInfo,
  ) {
    this.nextOffset = this.labels.offset;
  }

  /** The state that the target's log stores. */
  get labels(): CopyLabels {
    return readLabels(this.log);
  }

  /** The end of the copied offsets. Before a check, the label may know of a later append. */
  get copiedEnd(): number {
    const { state, nextOffset, labels } = this;
    return state === "unchecked"
      ? Math.max(nextOffset, labels.offset)
      : nextOffset;
  }

  /** The start of a target whose own clients may have deleted records, or else 0. */
  get ownStart(): number {
    const { nextOffset, lowestOffset = 0 } = this.log;
    const isMirror = !this.labels.isSwitched &&
      nextOffset <= this.ends.stableOffset;
    return isMirror ? 0 : lowestOffset;
  }

  /** The offsets that the source still has, and the target has deleted. It may be empty. */
  get deleted(): OffsetRange {
    const { startOffset: fromOffset, endOffset } = this.ends;
    const end = Math.min(this.log.lowestOffset ?? 0, endOffset);
    return { fromOffset, endOffset: Math.max(fromOffset, end) };
  }

  /** Whether the source has deleted offsets that are not copied. */
  get isOvertaken(): boolean {
    return this.nextOffset < this.ends.startOffset;
  }

  /** The offsets that the source has deleted, and that no run can have copied. It may be empty. */
  get uncopiedDeletion(): OffsetRange {
    const { offset, isUncertain } = this.ownRecordsStart;
    const endOffset = this.labels.sourceId === "" ? 0 : this.ends.startOffset;
    // A killed copy may have added all records of the target.
    const copiedEnd = isUncertain ? this.log.nextOffset : 0;
    const fromOffset = Math.max(offset, this.labels.offset, copiedEnd);
    return { fromOffset: Math.min(fromOffset, endOffset), endOffset };
  }

  /** Whether the source's leader has records that no consumer can read yet. */
  get isUnreplicated(): boolean {
    return this.leaderEnd > this.ends.endOffset;
  }

  /** The offset of a conflict, if the offsets before it have yet to be compared. */
  get searchEnd(): number | undefined {
    const found = getDifference(this.error);
    return found === this.#difference?.found ? undefined : found;
  }

  /** The highest offset at which a reader can continue in a new copy, and skip nothing. */
  get commonEnd(): number {
    const { error, verdict, deleted, nextOffset, ends: { startOffset } } = this;
    if (this.searchEnd !== undefined) return startOffset;
    const first = Math.min(
      getDifference(error) === undefined ? Infinity : this.#difference!.first,
      getDifference(verdict?.error) ?? Infinity,
    );
    // The difference may have begun among the records that the target has deleted.
    if (first <= deleted.endOffset) return startOffset;
    return Math.max(startOffset, Math.min(first, nextOffset));
  }

  /** The start of the records that other writers have added to the target. */
  get ownRecordsStart(): OwnRecordsStart {
    const { labels, nextOffset: offset, deleted } = this;
    if (labels.isClosed) return { offset };
    // A killed copy may have added more than its label shows, but only compared records prove that.
    const difference = this.#locatedDifference;
    const isProven = difference?.startsByCompaction === false &&
      difference.first >= offset && difference.first > deleted.endOffset;
    if (isProven) return { offset: difference.first };
    // In doubt, a remedy repeats copied records, and omits no others.
    return { offset, isUncertain: !this.#hasResumed };
  }

  /** The conflict that the last check has found, once its start is known. */
  get #locatedDifference(): Difference | undefined {
    const isLocated = getDifference(this.error) !== undefined &&
      this.searchEnd === undefined;
    return isLocated ? this.#difference : undefined;
  }

  /** Whether the clusters differ, and only because a tombstone has expired in one of them. */
  get lacksTombstone(): boolean {
    const { error, verdict } = this;
    return this.hasDifference && isCompactionOrNone(verdict?.error) &&
      (this.#locatedDifference?.isCompaction ?? isCompactionOrNone(error));
  }

  /** Whether a check or a verification has found that the clusters differ. */
  get hasDifference(): boolean {
    return [this.error, this.verdict?.error].some((error) =>
      getDifference(error) !== undefined
    );
  }

  /** The offset up to which a position on the source is valid on the target, or -1 if that is unknown. */
  get equalEnd(): number {
    if (this.hasDifference) return this.commonEnd;
    return this.#isCompared ? this.nextOffset : -1;
  }

  /** Takes the state of the target's log, and the source's leader. */
  update(log: LogInfo, leader: string): this {
    if (leader !== this.leader) {
      this.fail(this.error);
      this.#isCompared = false;
      this.#difference = undefined;
    }
    this.log = log;
    this.leader = leader;
    return this;
  }

  /**
   * Takes the source's ends, which must be newer than `log` and `timeMs`, while no append
   * is in flight. Returns the offset up to which the tail must be compared, if it must.
   */
  observe(ends: PartitionEnds | ProglogError, timeMs: number): number | void {
    if (isProglogError(ends)) return this.fail(ends);
    if (ends.endOffset < this.ends.endOffset) this.#difference = undefined;
    this.ends = ends;
    this.goalOffset ??= ends.stableOffset;
    this.#sample ??= { offset: ends.stableOffset, timeMs };
    if (this.state === "moved") return this.#observeMoved();
    const { nextOffset: copied, log: { nextOffset: end } } = this;
    if (ends.endOffset < copied) {
      const reason =
        `the source was truncated: it ends at ${ends.endOffset}, but was copied up to ${copied}`;
      return this.#diverge(reason, ends.endOffset);
    }
    if (this.state === "copying" && end === copied) return;
    // A copy opens no transaction, and a comparison cannot see the records of one.
    const { stableOffset: open = end } = this.log;
    if (open < end && open < ends.stableOffset) {
      const reason =
        `a producer has an open transaction on the target from offset ${open}`;
      return this.#diverge(reason, open);
    }
    this.state = "unchecked";
    const tailEnd = Math.min(end, ends.stableOffset);
    if (tailEnd > ends.startOffset) return tailEnd;
    // The source has deleted the tail, so only the label can vouch for it.
    const knownEnd = this.copiedEnd;
    if (tailEnd > knownEnd && !this.#mayResumeUnseen) {
      const reason =
        `another writer or a killed copy has added records to the target from offset ${knownEnd} on, and the source has deleted its own, so they cannot be compared`;
      return this.#diverge(reason, copied);
    }
    this.#resumeAt(tailEnd);
  }

  /** Like `observe`, after the move. A new leader may have replaced the last copied records. */
  #observeMoved(): number | void {
    this.#checkMoved();
    if (this.#isCompared) return;
    const tailEnd = Math.min(this.nextOffset, this.ends.stableOffset);
    if (tailEnd > this.ends.startOffset) return tailEnd;
    this.#isCompared = true;
  }

  /**
   * Whether a killed copy may continue without a comparison. A Streams application purges its
   * repartition topics as it reads them, and writes to the target only after a verdict.
   */
  get #mayResumeUnseen(): boolean {
    const { sourceId, isSwitched, isClosed } = this.labels;
    return this.topic.endsWith("-repartition") && sourceId !== "" &&
      !isSwitched && !isClosed;
  }

  /** Takes the result of comparing the tails. */
  confirm({ nextOffset, sourceCount, error }: Verdict[number]): void {
    if (error === undefined && this.state === "moved") {
      this.#isCompared = true;
      return;
    }
    if (error === undefined) {
      // Without a compared record, only the label can vouch for what the target has deleted.
      const copied = this.copiedEnd;
      const deletedEnd = Math.min(this.deleted.endOffset, nextOffset);
      const isVouched = sourceCount > 0 ||
        deletedEnd <= Math.max(copied, this.ends.startOffset);
      if (isVouched) return this.#resumeAt(nextOffset);
      const reason =
        `the target has deleted records from offset ${copied} that another writer may have added, and the source has its own`;
      return this.#diverge(reason, copied);
    }
    if (error.code !== "conflict" || error.details["cause"] === "compaction") {
      return this.fail(error);
    }
    const cause = error.details["cause"] === "gap"
      ? "the source has restored records that it had deleted, as after a crash, or a cluster was trimmed or truncated"
      : "the target was written to, or the source was truncated";
    this.#diverge(
      `${cause}. ${error.message}`,
      Number(error.details["offset"]),
    );
  }

  /**
   * Takes the result of comparing the offsets below `searchEnd`. A check compares only
   * the tail, but a source that was truncated may differ long before that.
   */
  locateConflict({ error }: Verdict[number]): void {
    const found = this.searchEnd;
    const earlier = getDifference(error);
    if (found !== undefined && (error === undefined || earlier !== undefined)) {
      const isCompaction = [this.error, error].every(isCompactionOrNone);
      const startsByCompaction = isCompactionOrNone(error ?? this.error);
      const first = earlier ?? found;
      this.#difference = { found, first, isCompaction, startsByCompaction };
    }
    const offset = getDifference(this.error);
    if (offset === undefined || this.searchEnd !== undefined) return;
    const { first } = this.#difference!;
    if (first === offset) return;
    // The error may be the result of an earlier search.
    const [conflict] = this.error!.message.split(FIRST_DIFFERENCE);
    const message = `${conflict}${FIRST_DIFFERENCE}${first}`;
    this.fail(new ProglogError("conflict", message, { details: { offset } }));
  }

  /** Takes the result of a verification. */
  setVerdict(verdict: Verdict[number]): void {
    this.verdict = verdict;
    const sample = this.#sample;
    if (sample === undefined || verdict.nextOffset < sample.offset) return;
    this.verifiedMs = sample.timeMs;
    this.#sample = undefined;
  }

  /** Appends a gap up to the source's start. */
  async skipDeleted(target: ProglogClient): Promise<void> {
    const nextOffset = this.offset = this.ends.startOffset;
    const gap = { fromOffset: this.nextOffset, nextOffset, batches: [] };
    await this.append(target, gap);
  }

  /** Takes the result of a fetch, and reports whether it must be appended. */
  receive(result: CommittedRange | ProglogError): result is CommittedRange {
    if (this.state !== "copying") return false;
    if (isProglogError(result)) {
      // The next check decides about offsets that the source has deleted.
      this.fail(result.code === "offset_out_of_range" ? undefined : result);
      return false;
    }
    this.ends = result.ends;
    this.offset = result.nextOffset;
    return this.offset > this.nextOffset;
  }

  /** Appends a range. After a failure, the next check finds out what was appended. */
  async append(target: ProglogClient, range: Range): Promise<void> {
    const { fromOffset, nextOffset } = range;
    assert(this.state === "copying", "an unchecked partition has an append");
    assert(fromOffset === this.nextOffset, "an append is not at the position");
    const { name: log, id: expectLogId } = this.log;
    try {
      await target.importBatches({
        ...range,
        log,
        expectLogId,
        expectPause: true,
      });
      this.nextOffset = nextOffset;
      this.error = undefined;
    } catch (error) {
      if (!isProglogError(error)) throw error;
      // The other writer may be a copy, or an earlier attempt of this append.
      this.fail(error.code === "conflict" ? undefined : addRemedy(error));
    }
  }

  /** Stops the partition until its next check. */
  fail(error: ProglogError | undefined): void {
    this.error = error;
    if (this.state !== "moved") this.state = "unchecked";
  }

  /** Continues at an offset up to which the target has the records of the source. */
  #resumeAt(offset: number): void {
    this.offset = this.nextOffset = offset;
    this.#isCompared = this.#hasResumed = true;
    this.state = this.log.nextOffset > offset ? "moved" : "copying";
    if (this.state === "moved") return this.#checkMoved();
    // With more to copy, the error may recur. Only the next append clears it.
    if (offset >= this.ends.stableOffset) this.error = undefined;
  }

  #checkMoved(): void {
    this.error = undefined;
    if (this.ends.endOffset <= this.nextOffset) return;
    const offset = this.nextOffset;
    this.#diverge(
      `both clusters have new records from offset ${offset}, counting those of open and aborted transactions`,
      offset,
    );
  }

  /** Fails with a conflict. The clusters differ from `offset` on. */
  #diverge(reason: string, offset: number): void {
    const message = `In partition ${this.partition}, ${reason}`;
    this.fail(new ProglogError("conflict", message, { details: { offset } }));
  }
}

/**
 * Returns a text that changes when the source may have lost or replaced records of a
 * partition: the ID of the topic, and the ID and epoch of the leader.
 */
export function describeLeader(
  topic: TopicMetadata | undefined,
  partition: number,
): string {
  return `${topic?.id} ${topic?.leaderIds[partition]} ${
    topic?.leaderEpochs[partition]
  }`;
}

/** Returns the offset at which the clusters differ, if an error is such a conflict. */
function getDifference(error: ProglogError | undefined): number | undefined {
  const offset = error?.code === "conflict"
    ? error.details["offset"]
    : undefined;
  return offset === undefined ? undefined : Number(offset);
}

/** Reports whether an error is absent, or is a difference that compaction has caused. */
function isCompactionOrNone(error: ProglogError | undefined): boolean {
  return error === undefined || error.details["cause"] === "compaction";
}

/** Adds a remedy to the error of a batch that exceeds a limit. */
function addRemedy(error: ProglogError): ProglogError {
  const { code, message, details } = error;
  const [, remedy] =
    LIMIT_REMEDIES.find(([pattern]) => pattern.test(message)) ?? [];
  if (remedy === undefined) return error;
  return new ProglogError(code, `${message}. ${remedy}`, {
    details,
    cause: error,
  });
}
