/**
 * The state machine of one partition of a copy from Kafka.
 *
 *   unchecked   The target's tail has not been compared with the source. A partition
 *               starts here, and returns after a failure, another writer's append or
 *               a change of the source's leader, which may have lost records.
 *   copying     The target ends at `nextOffset`, and its tail is the source's.
 *   moved       The target has all of the source, and other records after them.
 *
 * 1. Only the state "copying" changes records, so nothing follows a foreign record.
 * 2. An append starts at `nextOffset`, and is conditional on the log's ID and end. It
 *    is therefore safe to repeat, and to run beside another copy.
 * 3. Only an empty target skips offsets that the source has deleted.
 */
import { assert } from "../../../../core/assert.ts";
import { PAUSE_LABEL } from "../../../../core/cluster/logs/retention_pause.ts";
import { isProglogError, ProglogError } from "../../../../core/errors.ts";
import type { LogInfo, ProglogClient } from "../../../../net/client/mod.ts";
import type { CommittedRange } from "../../../../net/kafka_client/types.ts";
import type { Verdict } from "./verify.ts";

type Range = Omit<CommittedRange, "ends">;

/** The copy of one partition. */
export class PartitionCopy {
  state: "unchecked" | "copying" | "moved" = "unchecked";
  /** The reason why the copy does not advance. */
  error: ProglogError | undefined;
  ends = { startOffset: 0, stableOffset: 0, endOffset: 0 };
  /** The first stable offset that was seen. The copy has caught up when it is there. */
  goalOffset: number | undefined;
  /** The offset of the next fetch, which may be one range ahead of `nextOffset`. */
  offset = 0;
  verdict: Verdict[number] | undefined;
  #leaderId: number | undefined;

  /** `nextOffset` is the end of the offsets that are known to be from the source. */
  constructor(
    readonly topic: string,
    readonly partition: number,
    public log: LogInfo,
    public nextOffset: number,
  ) {}

  /** Takes the state of the target's log, and the source's leader. */
  update(log: LogInfo, leaderId: number): this {
    if (leaderId !== this.#leaderId) this.#fail(this.error);
    this.log = log;
    this.#leaderId = leaderId;
    return this;
  }

  /** The start of a target whose own clients may have deleted records, or else 0. */
  get ownStart(): number {
    const { labels, nextOffset, lowestOffset = 0 } = this.log;
    const isHeld = labels[PAUSE_LABEL] && nextOffset <= this.ends.stableOffset;
    return isHeld ? 0 : lowestOffset;
  }

  /**
   * Takes the source's ends, which must be newer than `log`, while no append is in
   * flight. Returns the offset up to which the tail must be compared, if it must.
   */
  observe(ends: CommittedRange["ends"] | ProglogError): number | void {
    if (isProglogError(ends)) return this.#fail(ends);
    const { startOffset: start, stableOffset, endOffset } = this.ends = ends;
    const { nextOffset: copied, log: { nextOffset: end } } = this;
    this.goalOffset ??= stableOffset;
    if (this.state === "moved") {
      this.error = undefined;
      if (endOffset <= copied) return;
      this.#diverge(`both clusters have new records from offset ${copied}`);
    } else if (endOffset < copied) {
      this.#diverge(`the source was truncated from ${copied} to ${endOffset}`);
    } else if (end > 0 && end < start) {
      const range = `offsets ${end} to ${start - 1}`;
      this.#diverge(`the source deleted ${range} before they were copied`);
    } else if (this.state === "unchecked" || end !== copied) {
      this.state = "unchecked";
      return Math.min(end, stableOffset);
    }
  }

  /** Takes the result of comparing the tails. */
  confirm({ nextOffset, error }: Verdict[number]): void {
    if (error?.code === "conflict") {
      const cause = "the target was written to, or the source was truncated";
      return this.#diverge(`${cause}. ${error.message}`);
    }
    if (error !== undefined) return this.#fail(error);
    this.offset = this.nextOffset = nextOffset;
    this.state = this.log.nextOffset > nextOffset ? "moved" : "copying";
    // With more to copy, the error may recur. Only the next append clears it.
    if (nextOffset >= this.ends.stableOffset) this.error = undefined;
    this.observe(this.ends);
  }

  /** Gives the target the start offset of the source. */
  async followStart(target: ProglogClient): Promise<void> {
    const { ends: { startOffset: before }, log: { name, lowestOffset } } = this;
    if (before <= lowestOffset) return;
    if (this.nextOffset === 0) {
      const nextOffset = this.offset = before;
      await this.append(target, { fromOffset: 0, nextOffset, batches: [] });
    }
    if (this.state === "copying") await target.trim({ log: name, before });
  }

  /** Takes the result of a fetch, and reports whether it must be appended. */
  receive(result: CommittedRange | ProglogError): result is CommittedRange {
    if (this.state !== "copying") return false;
    if (isProglogError(result)) {
      this.#fail(result);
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
      await target.importBatches({ ...range, log, expectLogId });
      this.nextOffset = nextOffset;
      this.error = undefined;
    } catch (error) {
      if (!isProglogError(error)) throw error;
      // The other writer may be a copy, or an earlier attempt of this append.
      this.#fail(error.code === "conflict" ? undefined : error);
    }
  }

  #fail(error: ProglogError | undefined): void {
    this.error = error;
    if (this.state !== "moved") this.state = "unchecked";
  }

  #diverge(reason: string): void {
    const message = `In partition ${this.partition}, ${reason}`;
    this.#fail(new ProglogError("conflict", message));
  }
}
