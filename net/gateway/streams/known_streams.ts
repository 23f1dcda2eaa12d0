/**
 * What a node has learnt of the streams that it serves, and the appends that wait
 * for each other: those of one stream go one after another, as each depends on the
 * one before.
 */
import type { StreamMarks } from "./stream_marks.ts";

interface Known {
  /** Of the log: another one may have its name later. */
  readonly id: number;
  /** The marks are as of this offset. */
  readonly end: number;
  readonly marks: StreamMarks;
}

const KNOWN_MAX = 1_000;

export class KnownStreams {
  /** In the order of their last use. */
  readonly #known = new Map<string, Known>();
  readonly #turns = new Map<string, Promise<unknown>>();

  get(name: string, id: number): Known | undefined {
    const known = this.#known.get(name);
    return known?.id === id ? known : undefined;
  }

  learn(name: string, known: Known): void {
    this.#known.delete(name);
    this.#known.set(name, known);
    if (this.#known.size <= KNOWN_MAX) return;
    for (const oldest of this.#known.keys()) {
      this.#known.delete(oldest);
      break;
    }
  }

  async inTurn<T>(name: string, work: () => Promise<T>): Promise<T> {
    const before = this.#turns.get(name);
    const turn = (async () => {
      await before?.catch(() => undefined);
      return await work();
    })();
    this.#turns.set(name, turn);
    try {
      return await turn;
    } finally {
      if (this.#turns.get(name) === turn) this.#turns.delete(name);
    }
  }
}
