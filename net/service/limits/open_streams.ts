/**
 * Bounds the number of open streams on a node, since even an idle stream takes
 * memory. Each stream takes one or more slots, depending on its protocol. When
 * all slots are taken, new streams are rejected and open ones continue.
 */
import { ProglogError } from "../../../core/errors.ts";
import { STREAMS_MAX, STREAMS_PER_SUBJECT_MAX } from "../../../core/limits.ts";
import { NodeBudget } from "../../../core/node_budget.ts";
import type { Call } from "../types.ts";

/** The retry delay that a rejection suggests. */
const RETRY_DELAY_MS = 1_000;
/**
 * The approximate number of bytes of garbage that opening a stream produces,
 * per slot.
 */
const SLOT_GARBAGE_BYTES = 8 * 1024;

/** Counts the stream slots that each subject uses. */
export class OpenStreams {
  /** The slots in use by each subject, including those of forwarded streams. */
  readonly #slotsBySubject = new Map<string, number>();
  #slots = 0;
  readonly #slotsMax: number;
  readonly #subjectSlotsMax: number;
  // The errors are created once, so that rejections stay cheap under overload.
  readonly #subjectError: ProglogError;
  readonly #nodeError: ProglogError;
  readonly #onGarbage: (bytes: number) => void;

  /**
   * @param onGarbage Called for each attempt to open a stream, with an estimate
   *   of the bytes that it leaves to the garbage collector.
   */
  constructor(
    onGarbage: (bytes: number) => void = () => undefined,
    budget: NodeBudget = new NodeBudget(),
  ) {
    this.#slotsMax = budget.scaleCount(STREAMS_MAX);
    this.#subjectSlotsMax = budget.scaleCount(STREAMS_PER_SUBJECT_MAX);
    this.#subjectError = tooManyStreamsError(
      `the limit per user is ${this.#subjectSlotsMax}`,
    );
    this.#nodeError = tooManyStreamsError(
      `the limit per node is ${this.#slotsMax}`,
    );
    this.#onGarbage = onGarbage;
  }

  /**
   * Acquires slots, runs a stream, and releases them. Rejects with `overloaded`
   * if not enough slots are free.
   */
  async run(
    { peer: { subject = "" }, streamSlots = 1 }: Pick<
      Call,
      "peer" | "streamSlots"
    >,
    stream: () => Promise<void>,
  ): Promise<void> {
    this.#onGarbage(streamSlots * SLOT_GARBAGE_BYTES);
    this.#acquire(subject, streamSlots);
    try {
      await stream();
    } finally {
      this.#release(subject, streamSlots);
    }
  }

  #acquire(subject: string, slots: number): void {
    const usedSlots = (this.#slotsBySubject.get(subject) ?? 0) + slots;
    if (usedSlots > this.#subjectSlotsMax) throw this.#subjectError;
    if (this.#slots + slots > this.#slotsMax) throw this.#nodeError;
    this.#slotsBySubject.set(subject, usedSlots);
    this.#slots += slots;
  }

  #release(subject: string, slots: number): void {
    const usedSlots = (this.#slotsBySubject.get(subject) ?? 0) - slots;
    if (usedSlots > 0) this.#slotsBySubject.set(subject, usedSlots);
    else this.#slotsBySubject.delete(subject);
    this.#slots -= slots;
  }
}

function tooManyStreamsError(limit: string): ProglogError {
  return new ProglogError(
    "overloaded",
    `Too many open streams on this node: ${limit}; try again later, or on another node`,
    { outcome: "not_done", details: { retry_after_ms: RETRY_DELAY_MS } },
  );
}
