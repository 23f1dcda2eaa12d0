/**
 * The model of a value that clients overwrite, such as a setting or a committed
 * offset. A read must not return a value that was certainly replaced before the
 * read began. Each write must have a unique value.
 */
import { fail } from "../../world/fail.ts";

/** A request to replace the value. */
export interface RegisterWrite {
  readonly value: string;
  /** The writer's fencing token. A write never replaces one with a higher epoch. */
  readonly epoch: number;
  readonly sentMs: number;
  acknowledgedMs: number;
  isRejected: boolean;
}

/** The writes of one value. */
export class Register {
  readonly #name: string;
  readonly #clock: { readonly nowMs: number };
  readonly #writes = new Map<string, RegisterWrite>();

  constructor(
    name: string,
    clock: { readonly nowMs: number },
    initialValue: string,
  ) {
    this.#name = name;
    this.#clock = clock;
    this.beginWrite(initialValue).acknowledgedMs = -Infinity;
  }

  /** Records a write whose outcome is not known yet. */
  beginWrite(value: string, epoch = 0): RegisterWrite {
    const sentMs = this.#clock.nowMs;
    const outcome = { acknowledgedMs: Infinity, isRejected: false };
    const write = { value, epoch, sentMs, ...outcome };
    this.#writes.set(value, write);
    return write;
  }

  /** Records that a write has succeeded. */
  acknowledge(write: RegisterWrite): void {
    write.acknowledgedMs = this.#clock.nowMs;
  }

  /** Checks the result of a read that began at `sinceMs`. */
  checkRead(value: string, sinceMs: number): void {
    const read = this.#writes.get(value);
    if (read === undefined || read.isRejected) {
      return fail(`Register: ${this.#name} is ${value}, which was not written`);
    }
    const newer = this.#writes.values().find((write) =>
      write !== read && write.acknowledgedMs < sinceMs &&
      (write.sentMs > read.acknowledgedMs || write.epoch > read.epoch)
    );
    if (newer === undefined) return;
    fail(
      `Stale read: ${this.#name} is ${value}, but ${newer.value} was acknowledged`,
    );
  }
}
