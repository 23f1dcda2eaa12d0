/**
 * What clients were told and what readers saw, as one truth: each offset has one
 * value, each value one offset, and what was acknowledged stays. The first
 * breach ends the run.
 */
import { DeletionModel } from "./deletion_model.ts";
import { fail } from "./fail.ts";

interface OpenRecord {
  readonly value: string;
  readonly isAcknowledged: boolean;
}

export class Truth {
  readonly deletions = new DeletionModel((offset) =>
    this.#values.get(offset) ?? this.#acknowledgedValues.get(offset)
  );
  readonly #acknowledgedValues = new Map<number, string>();
  readonly #values = new Map<number, string>();
  readonly #offsets = new Map<string, number>();
  readonly #acknowledged = new Map<string, number>();
  /** Of these a client was told that they are not in the log, for good. */
  readonly #refused = new Set<string>();
  readonly #votes = new Map<string, string>();
  readonly #leaders = new Map<number, string>();
  /** Behind an end that is not known yet, by offset: there as a whole, or gone. */
  readonly #open = new Map<number, OpenRecord>();
  #acknowledgedEnd = 0;
  #seenEnd = 0;
  /** Whether anybody was told that records can be lost, and it came to that. */
  hasLost = false;

  get acknowledgedCount(): number {
    return this.#acknowledged.size;
  }

  /** The offset after the last acknowledged record. */
  get acknowledgedEnd(): number {
    return this.#acknowledgedEnd;
  }

  /** The offset after all that anybody was told or saw: it is there for good. */
  get knownEnd(): number {
    return Math.max(this.#acknowledgedEnd, this.#seenEnd);
  }

  /**
   * All disks have lost what was not synced: the log may end anywhere from
   * `offset` on, and goes on with other records there.
   */
  lostFrom(offset: number): void {
    this.hasLost = true;
    this.deletions.trimsLost();
    for (const [value, at] of this.#acknowledged) {
      if (at < offset) continue;
      this.#open.set(at, { value, isAcknowledged: true });
      this.#acknowledged.delete(value);
      this.#acknowledgedValues.delete(at);
    }
    for (const [at, value] of this.#values) {
      if (at < offset) continue;
      const isAcknowledged = this.#open.get(at)?.isAcknowledged ?? false;
      this.#open.set(at, { value, isAcknowledged });
      this.#values.delete(at);
      this.#offsets.delete(value);
    }
    this.#acknowledgedEnd = Math.min(this.#acknowledgedEnd, offset);
    this.#seenEnd = Math.min(this.#seenEnd, offset);
  }

  /** One record tells of all before it, or of all behind it. */
  #close({ offset, value }: { offset: number; value: string }): void {
    const isThere = this.#open.get(offset)?.value === value;
    if (!isThere && !this.#open.has(offset)) return;
    for (const [at, old] of [...this.#open]) {
      if (isThere ? at > offset : at < offset) continue;
      this.#open.delete(at);
      if (!isThere) continue;
      this.saw({ offset: at, value: old.value }, "a disk");
      if (old.isAcknowledged) {
        this.acknowledged({ offset: at, value: old.value });
      }
    }
  }

  /** A reader of `node` saw a record. */
  saw(record: { offset: number; value: string }, node: string): void {
    this.#close(record);
    const { offset, value } = record;
    const known = this.#values.get(offset) ?? value;
    this.#values.set(offset, known);
    this.#seenEnd = Math.max(this.#seenEnd, offset + 1);
    if (known !== value) {
      fail(`One history: offset ${offset} is ${known}, on ${node} ${value}`);
    }
    const first = this.#offsets.get(value) ?? offset;
    this.#offsets.set(value, first);
    if (first !== offset) {
      fail(`Exactly once: ${value} is at ${first} and, on ${node}, ${offset}`);
    }
    if (this.#refused.has(value)) {
      fail(`Certain outcome: ${value} was refused and is at ${offset}`);
    }
    const promised = this.#acknowledged.get(value) ?? offset;
    if (promised !== offset) {
      fail(`Acknowledged: ${value} is at ${offset}, not at ${promised}`);
    }
  }

  /**
   * All records of a request, which began when `floor` was the end of what was
   * acknowledged: real time and the order of the log agree.
   */
  acknowledgedAll(
    values: readonly string[],
    accepted: { readonly offset: number; readonly count: number },
    floor: number,
  ): void {
    const { offset, count } = accepted;
    if (count !== values.length) fail(`${count} of ${values.length} accepted`);
    if (offset < floor) {
      fail(`Real time: ${values[0]} began after ${floor} and is at ${offset}`);
    }
    for (const [n, value] of values.entries()) {
      this.acknowledged({ offset: offset + n, value });
    }
  }

  acknowledged(record: { offset: number; value: string }): void {
    this.#close(record);
    const { offset, value } = record;
    const known = this.#acknowledged.get(value) ?? offset;
    this.#acknowledged.set(value, known);
    this.#acknowledgedValues.set(known, value);
    this.#acknowledgedEnd = Math.max(this.#acknowledgedEnd, offset + 1);
    const seen = this.#offsets.get(value) ?? offset;
    if (known === offset && seen === offset) return;
    fail(`Acknowledged: ${value} at ${offset}, before at ${known}/${seen}`);
  }

  refused(value: string): void {
    this.#refused.add(value);
    const offset = this.#offsets.get(value);
    if (offset !== undefined) {
      fail(`Certain outcome: ${value} is refused and was seen at ${offset}`);
    }
  }

  leads(node: string, term: number): void {
    const known = this.#leaders.get(term) ?? node;
    this.#leaders.set(term, known);
    if (known !== node) {
      fail(`Election safety: ${known} and ${node} lead term ${term}`);
    }
  }

  /** A node votes once in a term, whatever happened to it in between. */
  voted(vote: { by: string; term: number; for: string }): void {
    const key = `${vote.by} in term ${vote.term}`;
    const known = this.#votes.get(key) ?? vote.for;
    this.#votes.set(key, known);
    if (known === vote.for) return;
    fail(`One vote a term: ${key} voted for ${known} and ${vote.for}`);
  }

  /**
   * Checks a node that has caught up: it has deleted what clients asked for and
   * nothing else, and `values` holds every other record that clients know of.
   */
  checkComplete(
    values: ReadonlyMap<number, string>,
    { start: from, node }: { readonly start: number; readonly node: string },
  ): void {
    this.deletions.checkStart(from, { end: from + values.size, node });
    this.deletions.checkTrimmed(from, node);
    for (const [value, offset] of this.#acknowledged) {
      if (offset >= from && values.get(offset) !== value) {
        fail(`Durability: ${value} at ${offset} is ${values.get(offset)}`);
      }
    }
    for (const [offset, value] of this.#values) {
      if (offset >= from && values.get(offset) !== value) {
        fail(`Vanished: ${value} was read at ${offset}`);
      }
    }
  }
}
