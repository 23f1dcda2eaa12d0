/**
 * A checker for the history of one log, as clients observe it. Each offset has
 * one value, each value has one offset, and acknowledged records are never
 * lost. The workload must produce unique values.
 */
import { DeletionModel } from "./deletion_model.ts";
import { fail } from "./fail.ts";

/** A record that may or may not have survived a power loss on all nodes. */
interface UncertainRecord {
  readonly value: string;
  readonly isAcknowledged: boolean;
}

/**
 * Records acknowledgements, rejections and reads, and throws a `Violation` as
 * soon as they contradict each other.
 */
export class HistoryChecker {
  /** The model of which records may be deleted. */
  readonly deletions = new DeletionModel((offset) => this.findValue(offset));
  /** Acknowledged values by offset. */
  readonly #acknowledgedValues = new Map<number, string>();
  /** Values that were read, by offset. */
  readonly #values = new Map<number, string>();
  /** Offsets of the values that were read. */
  readonly #offsets = new Map<string, number>();
  /** Offsets of the values that were acknowledged. */
  readonly #acknowledged = new Map<string, number>();
  /**
   * Values that were rejected with a definite error, and must never appear in
   * the log.
   */
  readonly #rejected = new Set<string>();
  readonly #votes = new Map<string, string>();
  readonly #leaders = new Map<number, string>();
  /**
   * Records that may have been lost, by offset. The survivors form a prefix.
   */
  readonly #uncertain = new Map<number, UncertainRecord>();
  #acknowledgedEnd = 0;
  #readEnd = 0;
  /**
   * Whether a fault has occurred that is allowed to lose acknowledged records.
   */
  hasLostData = false;

  /** The number of acknowledged records. */
  get acknowledgedCount(): number {
    return this.#acknowledged.size;
  }

  /** The offset after the last acknowledged record. */
  get acknowledgedEnd(): number {
    return this.#acknowledgedEnd;
  }

  /**
   * The offset after the last record that was acknowledged or read. All earlier
   * records are committed.
   */
  get knownEnd(): number {
    return Math.max(this.#acknowledgedEnd, this.#readEnd);
  }

  /** Returns the value that was read or acknowledged at an offset. */
  findValue(offset: number): string | undefined {
    return this.#values.get(offset) ?? this.#acknowledgedValues.get(offset);
  }

  /** Returns the offset at which a value was read or acknowledged. */
  findOffset(value: string): number | undefined {
    return this.#offsets.get(value) ?? this.#acknowledged.get(value);
  }

  /**
   * Returns the known values before an offset, by default those whose deletion
   * was acknowledged.
   */
  getValuesBefore(end = this.deletions.requiredStart): string[] {
    return [...this.#values, ...this.#acknowledgedValues]
      .filter(([offset]) => offset < end).map(([, value]) => value);
  }

  /**
   * Records that all disks lost their unsynced writes. The log may now end
   * anywhere at or after `offset`, and new records may reuse the lost offsets.
   */
  recordDataLoss(offset: number): void {
    this.hasLostData = true;
    this.deletions.recordTrimsLost();
    for (const [value, at] of this.#acknowledged) {
      if (at < offset) continue;
      this.#uncertain.set(at, { value, isAcknowledged: true });
      this.#acknowledged.delete(value);
      this.#acknowledgedValues.delete(at);
    }
    for (const [at, value] of this.#values) {
      if (at < offset) continue;
      const isAcknowledged = this.#uncertain.get(at)?.isAcknowledged ?? false;
      this.#uncertain.set(at, { value, isAcknowledged });
      this.#values.delete(at);
      this.#offsets.delete(value);
    }
    this.#acknowledgedEnd = Math.min(this.#acknowledgedEnd, offset);
    this.#readEnd = Math.min(this.#readEnd, offset);
  }

  /**
   * Resolves uncertain records from one observation. If the observed record
   * survived, so did all before it. If it was replaced, all after it were lost
   * too.
   */
  #resolveUncertain(
    { offset, value }: { offset: number; value: string },
  ): void {
    const hasSurvived = this.#uncertain.get(offset)?.value === value;
    if (!hasSurvived && !this.#uncertain.has(offset)) return;
    for (const [at, old] of [...this.#uncertain]) {
      if (hasSurvived ? at > offset : at < offset) continue;
      this.#uncertain.delete(at);
      if (!hasSurvived) continue;
      this.recordRead({ offset: at, value: old.value }, "a disk");
      if (old.isAcknowledged) {
        this.#recordAcknowledged({ offset: at, value: old.value });
      }
    }
  }

  /**
   * Records that a client read a record from `node`, and checks it against the
   * history.
   */
  recordRead(record: { offset: number; value: string }, node: string): void {
    this.#resolveUncertain(record);
    const { offset, value } = record;
    const known = this.#values.get(offset) ?? value;
    this.#values.set(offset, known);
    this.#readEnd = Math.max(this.#readEnd, offset + 1);
    if (known !== value) {
      fail(
        `Single history: offset ${offset} holds ${known}, but ${node} returned ${value}`,
      );
    }
    const first = this.#offsets.get(value) ?? offset;
    this.#offsets.set(value, first);
    if (first !== offset) {
      fail(
        `Exactly once: ${value} is at offset ${first}, and at ${offset} on ${node}`,
      );
    }
    if (this.#rejected.has(value)) {
      fail(
        `Definite failure: ${value} was rejected but is at offset ${offset}`,
      );
    }
    const acknowledgedOffset = this.#acknowledged.get(value) ?? offset;
    if (acknowledgedOffset !== offset) {
      fail(
        `Acknowledgement: ${value} was acknowledged at offset ${acknowledgedOffset} but is at ${offset}`,
      );
    }
  }

  /**
   * Records the acknowledgement of a request and checks real-time order.
   * `floor` is the value of `acknowledgedEnd` when the request was sent.
   */
  recordAcknowledgement(
    values: readonly string[],
    accepted: { readonly offset: number; readonly count: number },
    floor: number,
  ): void {
    const { offset, count } = accepted;
    if (count !== values.length) {
      fail(
        `Acknowledgement: ${count} of ${values.length} records were accepted`,
      );
    }
    if (offset < floor) {
      fail(
        `Real-time order: ${
          values[0]
        } is at offset ${offset}, but the log ended at ${floor} when it was sent`,
      );
    }
    for (const [n, value] of values.entries()) {
      this.#recordAcknowledged({ offset: offset + n, value });
    }
  }

  /** Records the acknowledgement of one record. */
  #recordAcknowledged(record: { offset: number; value: string }): void {
    this.#resolveUncertain(record);
    const { offset, value } = record;
    const known = this.#acknowledged.get(value) ?? offset;
    this.#acknowledged.set(value, known);
    this.#acknowledgedValues.set(known, value);
    this.#acknowledgedEnd = Math.max(this.#acknowledgedEnd, offset + 1);
    const readOffset = this.#offsets.get(value) ?? offset;
    if (known === offset && readOffset === offset) return;
    fail(
      `Acknowledgement: ${value} is at offset ${offset}, but was acknowledged at ${known} and read at ${readOffset}`,
    );
  }

  /** Records that a write of `value` definitely failed. */
  recordRejection(value: string): void {
    this.#rejected.add(value);
    const offset = this.#offsets.get(value);
    if (offset !== undefined) {
      fail(
        `Definite failure: ${value} was rejected but was read at offset ${offset}`,
      );
    }
  }

  /**
   * Records that `node` became leader, and checks that the term has no other
   * leader.
   */
  recordLeader(node: string, term: number): void {
    const known = this.#leaders.get(term) ?? node;
    this.#leaders.set(term, known);
    if (known !== node) {
      fail(`Election safety: ${known} and ${node} lead term ${term}`);
    }
  }

  /**
   * Records a vote, and checks that the node votes only once per term, even
   * across restarts.
   */
  recordVote(vote: { by: string; term: number; for: string }): void {
    const key = `${vote.by} in term ${vote.term}`;
    const known = this.#votes.get(key) ?? vote.for;
    this.#votes.set(key, known);
    if (known === vote.for) return;
    fail(`One vote per term: ${key} voted for ${known} and ${vote.for}`);
  }

  /**
   * Checks a node that has caught up. It must have deleted exactly what it was
   * allowed and required to, and `values` must hold every other record that
   * clients knew of when `knownEnd` was `end`.
   */
  checkComplete(
    values: ReadonlyMap<number, string>,
    { start: from, end = Infinity, node }: {
      readonly start: number;
      readonly end?: number;
      readonly node: string;
    },
  ): void {
    this.deletions.checkStart(from, { end: from + values.size, node });
    this.deletions.checkTrimmed(from, node);
    for (const [value, offset] of this.#acknowledged) {
      if (offset >= from && offset < end && values.get(offset) !== value) {
        fail(
          `Durability: ${value} was acknowledged at offset ${offset}, which holds ${
            values.get(offset)
          }`,
        );
      }
    }
    for (const [offset, value] of this.#values) {
      if (offset >= from && offset < end && values.get(offset) !== value) {
        fail(`Durability: ${value} was read at offset ${offset} and is gone`);
      }
    }
  }
}
