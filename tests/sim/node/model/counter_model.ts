/** The model of a key that clients read, modify and write conditionally. */
import { fail } from "../../world/fail.ts";

/** An acknowledged conditional write. */
export interface Increment {
  readonly offset: number;
  /** The offset of the record that it replaces, or -1 if the key had none. */
  readonly readOffset: number;
  /** Whether its condition must also detect the commit of a Kafka transaction. */
  readonly detectsCommits: boolean;
}

/** Checks that no acknowledged write lies between an increment and the record that it read. */
export class CounterModel {
  readonly #increments: Increment[] = [];
  /** The offsets of the key's records in committed Kafka transactions. */
  readonly #resets: number[] = [];

  /** Adds an acknowledged conditional write. */
  recordIncrement(increment: Increment): void {
    this.#increments.push(increment);
    this.#check();
  }

  /** Adds the record of a Kafka transaction whose commit was acknowledged. */
  recordReset(offset: number): void {
    this.#resets.push(offset);
    this.#check();
  }

  #check(): void {
    const incrementOffsets = this.#increments.map(({ offset }) => offset);
    for (const { offset, readOffset, detectsCommits } of this.#increments) {
      const lost = [
        ...incrementOffsets,
        ...(detectsCommits ? this.#resets : []),
      ]
        .find((other) => other > readOffset && other < offset);
      if (lost === undefined) continue;
      fail(
        `Lost update: the increment at offset ${offset} read offset ${readOffset}, and passed over the write at ${lost}`,
      );
    }
  }
}
