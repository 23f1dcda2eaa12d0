/**
 * Counts the work in each turn of the event loop. A unit of work is an operation on
 * a collection, a row of the table of logs, a stored field or a Kafka message.
 */
import { setImmediate as nextTurn } from "node:timers/promises";
import { ByteReader, ByteWriter } from "../../../../core/bytes/byte_codec.ts";
import { LogTable } from "../../../../core/cluster/logs/log_table.ts";
import type { Steps } from "../../../../core/timing/steps.ts";
import { TimeSlicer } from "../../../../core/timing/time_slicer.ts";
import { MessageWriter } from "../../../../net/protocol/kafka/message_writer.ts";

/** The work after which a time slice ends while a meter is installed. */
const SLICE_WORK = 500;
/** The number of calls of `LogTable.forEachRow` that use up the budget of a turn. */
const PASSES_MAX = 10;

/** The turn with the most work. */
export interface LongestTurn {
  readonly work: number;
  /** The stack at which a turn first exceeded the budget, if one did. */
  readonly stack?: string;
}

/** An installed meter. Disposing of it restores the methods that it has replaced. */
export class TurnMeter {
  readonly #budget: number;
  readonly #restore = new DisposableStack();
  #work = 0;
  #totalWork = 0;
  #isInPass = false;
  /** The number of computations in steps that have not ended. */
  #runningCount = 0;
  #longest: { work: number; stack?: string } = { work: 0 };
  #turnEnd: Promise<void> | undefined;

  constructor(budget: number) {
    this.#budget = budget;
    const one = () => 1;
    this.#count(Map.prototype, ["get", "set", "has"], one);
    this.#count(Set.prototype, ["add", "has"], one);
    this.#count(Array.prototype, ["push"], one);
    this.#count(Array.prototype, [
      "map",
      "flatMap",
      "filter",
      "sort",
      "toSorted",
    ], ({ length }) => length);
    this.#count(LogTable.prototype, ["findRow", "id", "name", "settings"], one);
    this.#count(ByteWriter.prototype, ["varint", "text"], one);
    this.#count(ByteReader.prototype, ["varint", "text"], one);
    this.#count(MessageWriter.prototype, ["endStruct"], one);
    // These passes over numeric columns are not divided, so only their number is bounded.
    const { forEachRow } = LogTable.prototype;
    const runPass = (pass: () => void) => {
      this.#add(budget / PASSES_MAX);
      this.#isInPass = true;
      pass();
      this.#isInPass = false;
    };
    this.#replace(LogTable.prototype, "forEachRow", function (visit) {
      runPass(() => forEachRow.call(this, visit));
    });
    // Slices end after an amount of work, so that the machine's speed does not matter.
    const yieldIfDue = () =>
      this.#work < SLICE_WORK ? undefined : this.#turnEnd;
    this.#replace(TimeSlicer.prototype, "yieldIfDue", yieldIfDue);
    this.#replace(
      TimeSlicer.prototype,
      "run",
      async (steps: Steps<unknown>) => {
        this.#runningCount += 1;
        try {
          for (;;) {
            const step = steps.next();
            if (step.done) return step.value;
            if (yieldIfDue()) await this.#turnEnd;
          }
        } finally {
          this.#runningCount -= 1;
        }
      },
    );
  }

  /** Makes a clock advance with the work, for tasks that pace themselves. */
  driveClock(clock: { monotonicMs(): number }): void {
    const read = clock.monotonicMs.bind(clock);
    clock.monotonicMs = () => read() + 3 * this.#totalWork / SLICE_WORK;
  }

  /** Returns the longest turn of an action and of the steps that it has started. */
  async measure(action: () => Promise<unknown>): Promise<LongestTurn> {
    await this.#turnEnd;
    this.#longest = { work: 0 };
    await action();
    do await nextTurn(); while (this.#runningCount > 0);
    return { ...this.#longest };
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#restore.dispose();
    await this.#turnEnd;
  }

  #add(work: number): void {
    if (this.#isInPass) return;
    this.#totalWork += work;
    const isFirst = this.#work === 0 && work > 0;
    this.#work += work;
    if (isFirst) this.#turnEnd = nextTurn().then(() => void (this.#work = 0));
    const longest = this.#longest;
    longest.work = Math.max(longest.work, this.#work);
    if (this.#work > this.#budget) longest.stack ??= new Error().stack;
  }

  #count(prototype, names: string[], getWork: (receiver) => number): void {
    const add = (receiver) => this.#add(getWork(receiver));
    for (const name of names) {
      const original = prototype[name];
      this.#replace(prototype, name, function (...args) {
        add(this);
        return original.apply(this, args);
      });
    }
  }

  #replace(prototype, name: string, method: unknown): void {
    const original = prototype[name];
    this.#restore.defer(() => void (prototype[name] = original));
    prototype[name] = method;
  }
}
