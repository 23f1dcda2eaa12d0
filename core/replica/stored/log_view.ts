/**
 * The log engine as Raft sees it, and its raw entries for messages. The log
 * begins, for Raft, where the base says: the engine may still hold entries
 * before that, which are about to be dropped.
 */
import { assert } from "../../assert.ts";
import {
  type LogIndex,
  logIndex,
  type LogPoint,
  type Term,
} from "../../ids.ts";
import type { AppliedState } from "../../cluster/applied_state.ts";
import type { Log } from "../../log/log.ts";
import { isDamage } from "../errors.ts";
import type { LogView } from "../../raft/log_view.ts";
import type { OpenEntries } from "./open_entries.ts";

/** Reads that were made once and serve every follower. */
const READS_KEPT = 4;

interface RawRange {
  readonly from: LogIndex;
  readonly to: LogIndex;
  readonly parts: readonly Uint8Array[];
  readonly sizeBytes: number;
}

export class ReplicaLogView implements LogView {
  readonly #log: Log;
  readonly #entries: OpenEntries;
  start: LogPoint;
  #reads: RawRange[] = [];

  constructor(log: Log, base: AppliedState, entries: OpenEntries) {
    this.#log = log;
    this.#entries = entries;
    this.start = base.at;
  }

  get lastIndex(): LogIndex {
    return this.#log.lastIndex;
  }

  termAt(index: LogIndex): Term | undefined {
    if (index === this.start.index) return this.start.term;
    return readable(() => {
      const term = this.#log.termAt(index);
      assert(term !== undefined, `Entry ${index} is not in the log`);
      return term;
    });
  }

  mayEndAt(last: LogPoint): boolean {
    return this.#log.mender.mayEndAt(last);
  }

  measure(
    range: { from: LogIndex; to: LogIndex; bytesMax: number },
  ): { to: LogIndex; sizeBytes: number } {
    const { from } = range;
    const nothing = { to: logIndex(from - 1), sizeBytes: 0 };
    const to = logIndex(
      Math.min(range.to, this.#log.damage.firstFrom(from) - 1),
    );
    if (to < from) return nothing;
    const whole = { ...range, to };
    if (this.#entries.isSized(from)) return this.#entries.measure(whole);
    const run = readable(() => this.#readRun(whole));
    if (run === undefined) return nothing;
    this.#keep(run);
    return { to: run.to, sizeBytes: run.sizeBytes };
  }

  /** The raw entries from..to. Throws `corrupt` where one is damaged. */
  raw(range: { from: LogIndex; to: LogIndex }): readonly Uint8Array[] {
    const { from, to } = range;
    const known = this.#reads.find((it) => it.from === from && it.to === to);
    if (known !== undefined) return known.parts;
    const written = this.#justWritten(from, to);
    if (written !== undefined) return this.#keep(written).parts;
    const parts: Uint8Array[] = [];
    let sizeBytes = 0;
    for (let next = from; next <= to;) {
      const bytesMax = this.#entries.isSized(next)
        ? this.#entries.measure({ from: next, to, bytesMax: Infinity })
          .sizeBytes
        : Number.MAX_SAFE_INTEGER;
      const run = this.#readRun({ from: next, to, bytesMax });
      parts.push(...run.parts);
      sizeBytes += run.sizeBytes;
      next = logIndex(run.to + 1);
    }
    return this.#keep({ from, to, parts, sizeBytes }).parts;
  }

  /** What a leader sends is mostly what it wrote last. */
  #justWritten(from: LogIndex, to: LogIndex): RawRange | undefined {
    if (to !== this.#log.lastIndex || !this.#entries.isSized(from)) {
      return undefined;
    }
    const run = this.#entries.measure({ from, to, bytesMax: Infinity });
    const bytes = this.#log.lastWritten(run.sizeBytes);
    return bytes && { from, ...run, parts: [bytes] };
  }

  /** Entries were cut off, others may come in their place. */
  forgetReads(): void {
    this.#reads = [];
  }

  /** The log begins with this state; what follows is as it was. */
  startWith(base: AppliedState): void {
    this.start = base.at;
  }

  /** What one read of the engine gives: it ends at the end of a segment. */
  #readRun(
    range: { from: LogIndex; to: LogIndex; bytesMax: number },
  ): RawRange {
    const { from, to, bytesMax } = range;
    const read = this.#log.entriesFrom({
      from,
      bytesMax: Math.min(bytesMax, RUN_BYTES_MAX),
      countMax: to - from + 1,
    });
    assert(read !== undefined, `Entries from ${from} on are not in the log`);
    const { bytes } = read;
    return {
      from,
      to: read.lastIndex,
      parts: [bytes],
      sizeBytes: bytes.length,
    };
  }

  #keep(read: RawRange): RawRange {
    this.#reads.push(read);
    if (this.#reads.length > READS_KEPT) this.#reads.shift();
    return read;
  }
}

const RUN_BYTES_MAX = 8 * 1024 * 1024;

/** Undefined where it is damaged, or the device cannot read it. */
function readable<T>(read: () => T): T | undefined {
  try {
    return read();
  } catch (error) {
    if (!isDamage(error)) throw error;
    return undefined;
  }
}
