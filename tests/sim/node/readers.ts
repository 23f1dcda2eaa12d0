/**
 * Programs that compete for one cursor with the production client. Checked over
 * all of them: an epoch has one holder, a lease begins neither before what was
 * acknowledged as done nor behind what anybody had done, and nothing is skipped.
 */
import { isProglogError } from "../../../core/errors.ts";
import { fail } from "../world/fail.ts";
import type { ClientMachine } from "./client_machine.ts";

const CURSOR = "shared";
const LEASE_MS = 2_000;
const WORK_MAX_MS = 400;
const AGAIN_MS = 100;

/** What is known of the cursor, whoever has it. */
export class CursorTruth {
  /** Acknowledged as done. */
  committedEnd = 0;
  /** Done by somebody, or gone from the log before. */
  doneEnd = 0;
  readonly #holders = new Map<number, string>();

  /** `floor`: `committedEnd` when the reader asked for the lease. */
  began(
    lease: { readonly epoch: number; readonly nextOffset: number },
    { name, floor }: { readonly name: string; readonly floor: number },
  ): void {
    const { epoch, nextOffset } = lease;
    const holder = this.#holders.get(epoch) ?? name;
    if (holder !== name) fail(`Cursor: ${holder} and ${name} have ${epoch}`);
    this.#holders.set(epoch, name);
    if (nextOffset < floor) {
      fail(`Cursor: back at ${nextOffset}, where ${floor} was done`);
    }
  }

  committed(end: number): void {
    this.committedEnd = Math.max(this.committedEnd, end);
  }
}

/** Reads, works, and says what is done; waits in line where another one reads. */
export class ReadingProgram {
  readonly #machine: ClientMachine;
  readonly #truth: CursorTruth;
  readonly #end = new AbortController();

  constructor(machine: ClientMachine, truth: CursorTruth) {
    this.#machine = machine;
    this.#truth = truth;
  }

  stop(): void {
    this.#end.abort();
  }

  async run(): Promise<void> {
    const machine = this.#machine;
    while (!this.#end.signal.aborted) {
      const sinceMs = machine.nowMs;
      try {
        await this.#read();
      } catch (error) {
        if (this.#end.signal.aborted) return;
        if (isProglogError(error, "fenced")) machine.world.saw("reader_fenced");
        else if (machine.isTrimmed(error)) {
          machine.world.saw("reader_trimmed");
        } else machine.failed("subscribe", sinceMs, error);
      }
      await machine.pause(AGAIN_MS);
    }
  }

  async #read(): Promise<void> {
    const { client, name, world, random } = this.#machine;
    const truth = this.#truth;
    let floor = truth.committedEnd;
    const records = client.subscribe({
      cursor: CURSOR,
      clientId: name,
      leaseMs: LEASE_MS,
      signal: this.#end.signal,
      onWaiting: () => world.saw("reader_waited"),
      onLease: ({ nextOffset }) => {
        world.saw("reader_lease");
        // A cursor may skip only records that were trimmed.
        if (nextOffset > truth.doneEnd) {
          this.#machine.sawStart(nextOffset);
          truth.doneEnd = nextOffset;
        }
        const { epoch } = records;
        truth.began({ epoch, nextOffset }, { name, floor });
        floor = truth.committedEnd;
      },
    });
    for await (const { offset, value, ack } of records) {
      world.truth.saw({ offset, value: text.decode(value) }, name);
      truth.doneEnd = Math.max(truth.doneEnd, offset + 1);
      ack();
      // Its work is done at once in the end: all that is left must be read.
      if (!world.isStormy || !random.chance(0.3)) continue;
      await this.#machine.pause(WORK_MAX_MS);
      if (random.chance(0.5)) {
        await records.flush();
        truth.committed(offset + 1);
      }
      // It is done for now, and another one goes on.
      if (random.chance(0.1)) break;
    }
  }
}

const text = new TextDecoder();
