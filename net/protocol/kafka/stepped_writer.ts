/**
 * Writes a message of any size in steps. When a step has written its share of array
 * elements, the rest of each array is deferred, and later steps fill in the gaps.
 */
import type { Steps } from "../../../core/timing/steps.ts";
import type { Elements } from "./elements.ts";
import { type ElementType, MessageWriter } from "./message_writer.ts";

/** The number of array elements, at any depth, that are written in one step. */
const ELEMENTS_PER_STEP = 128;

/** Written bytes, or the function that writes the rest of an array. */
type Part = Uint8Array | (() => void);

/** A writer whose message must be completed with `finishInSteps`. */
export class SteppedWriter extends MessageWriter {
  /** The output of the current step, up to its last gap. */
  readonly #parts: Part[] = [];
  #remainingCount = ELEMENTS_PER_STEP;

  override elements<T>(type: ElementType<T>, values: Elements<T>): void {
    const index = this.#writeFrom(type, values, 0);
    if (index === values.length) return;
    // The length is already written, so a later change to the array must not count.
    this.#defer(type, Array.isArray(values) ? values.slice() : values, index);
  }

  /** Writes the deferred elements, and returns the chunks of the message. */
  *finishInSteps(): Steps<readonly Uint8Array[]> {
    if (this.#parts.length === 0) return this.finish();
    const output = new MessageWriter(this);
    const stack = this.#takeParts().reverse();
    for (let part = stack.pop(); part !== undefined; part = stack.pop()) {
      if (part instanceof Uint8Array) {
        output.raw(part);
        continue;
      }
      yield;
      this.#remainingCount = ELEMENTS_PER_STEP;
      part();
      stack.push(...this.#takeParts().reverse());
    }
    return output.finish();
  }

  /** Writes elements until the step ends, and returns the index of the next one. */
  #writeFrom<T>(
    type: ElementType<T>,
    values: Elements<T>,
    index: number,
  ): number {
    while (index < values.length && this.#remainingCount > 0) {
      type.write(this, values.at(index++)!);
      this.#remainingCount -= 1;
    }
    return index;
  }

  #defer<T>(type: ElementType<T>, values: Elements<T>, from: number): void {
    this.#parts.push(...this.takeChunks(), () => {
      const index = this.#writeFrom(type, values, from);
      if (index < values.length) this.#defer(type, values, index);
    });
  }

  #takeParts(): Part[] {
    return [...this.#parts.splice(0), ...this.takeChunks()];
  }
}
