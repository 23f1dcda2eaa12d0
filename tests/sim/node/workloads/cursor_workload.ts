/**
 * A workload in which several subscribers compete for one cursor. Each lease
 * epoch must have one holder. A lease must not start before the committed
 * offset, and must not skip records that no subscriber has processed.
 */
import { isProglogError } from "../../../../core/errors.ts";
import { fail } from "../../world/fail.ts";
import type { ClientMachine } from "../client_machine.ts";

const CURSOR = "shared";
const LEASE_MS = 2_000;
const WORK_MAX_MS = 400;
const RETRY_MS = 100;

/** Checks the leases of the cursor across all subscribers. */
export class CursorChecker {
  /** The offset after the last record whose commit was acknowledged. */
  committedEnd = 0;
  /** The offset after the last record that was processed or trimmed. */
  processedEnd = 0;
  readonly #holders = new Map<number, string>();

  /**
   * Checks a new lease. `floor` is the value of `committedEnd` when the
   * subscriber requested it.
   */
  checkLease(
    lease: { readonly epoch: number; readonly nextOffset: number },
    { name, floor }: { readonly name: string; readonly floor: number },
  ): void {
    const { epoch, nextOffset } = lease;
    const holder = this.#holders.get(epoch) ?? name;
    if (holder !== name) {
      fail(`Cursor: ${holder} and ${name} both hold epoch ${epoch}`);
    }
    this.#holders.set(epoch, name);
    if (nextOffset < floor) {
      fail(
        `Cursor: a lease starts at offset ${nextOffset}, but ${floor} was committed`,
      );
    }
  }

  /** Records an acknowledged commit. */
  recordCommit(end: number): void {
    this.committedEnd = Math.max(this.committedEnd, end);
  }
}

/**
 * A subscriber that processes and acknowledges records, and waits while another
 * holds the lease.
 */
export class SubscriberWorkload {
  readonly #machine: ClientMachine;
  readonly #checker: CursorChecker;
  readonly #abort = new AbortController();

  constructor(machine: ClientMachine, checker: CursorChecker) {
    this.#machine = machine;
    this.#checker = checker;
  }

  /** Makes `run` return. */
  stop(): void {
    this.#abort.abort();
  }

  /** Subscribes until `stop` is called, restarting after each error. */
  async run(): Promise<void> {
    const machine = this.#machine;
    while (!this.#abort.signal.aborted) {
      const sinceMs = machine.nowMs;
      try {
        await this.#read();
      } catch (error) {
        if (this.#abort.signal.aborted) return;
        if (isProglogError(error, "fenced")) {
          machine.world.countEvent("reader_fenced");
        } else if (machine.isTrimmed(error)) {
          machine.world.countEvent("reader_trimmed");
        } else machine.checkFailure("subscribe", sinceMs, error);
      }
      await machine.pause(RETRY_MS);
    }
  }

  async #read(): Promise<void> {
    const { client, name, world, random } = this.#machine;
    const checker = this.#checker;
    let floor = checker.committedEnd;
    const records = client.subscribe({
      cursor: CURSOR,
      clientId: name,
      leaseMs: LEASE_MS,
      signal: this.#abort.signal,
      onWaiting: () => world.countEvent("reader_waited"),
      onLease: ({ nextOffset }) => {
        world.countEvent("reader_lease");
        // A cursor may skip only records that were trimmed.
        if (nextOffset > checker.processedEnd) {
          this.#machine.checkStartOffset(nextOffset);
          checker.processedEnd = nextOffset;
        }
        const { epoch } = records;
        checker.checkLease({ epoch, nextOffset }, { name, floor });
        floor = checker.committedEnd;
      },
    });
    for await (const { offset, value, ack } of records) {
      world.history.recordRead({ offset, value: text.decode(value) }, name);
      checker.processedEnd = Math.max(checker.processedEnd, offset + 1);
      ack();
      // Do not pause in the liveness phase, in which all remaining records must
      // be read.
      if (!world.isSafetyPhase || !random.chance(0.3)) continue;
      await this.#machine.pause(WORK_MAX_MS);
      if (random.chance(0.5)) {
        await records.flush();
        checker.recordCommit(offset + 1);
      }
      // Release the lease, so that another subscriber takes over.
      if (random.chance(0.1)) break;
    }
  }
}

const text = new TextDecoder();
