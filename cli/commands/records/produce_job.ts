/**
 * Records on their way into a log, for `proglog produce`: batches, what was
 * acknowledged of them, and with which line to go on where it breaks.
 */
import {
  isProglogError,
  type Outcome,
  outcomeOf,
  ProglogError,
  withOutcome,
} from "../../../core/errors.ts";
import { PROPOSAL_BYTES_MAX } from "../../../core/limits.ts";
import type { NewRecord } from "../../../core/log/record.ts";
import {
  type Accepted,
  type Producer,
  RecordBuilder,
} from "../../../net/client/mod.ts";
import type { Line, LineSplitter } from "./line_splitter.ts";
import { printRemark } from "../../terminal/output.ts";
import { addLine, type LineForm } from "./produce_options.ts";
import type { Progress } from "../../terminal/progress.ts";
import {
  hasInnerReturn,
  NO_NEWLINE_ADVICE,
  NULS_WARNING,
  openInput,
} from "./text_input.ts";

/** A request is sent when its records have this many bytes. */
const BATCH_BYTES = 256 * 1024;
/** No agent takes a longer record: reading on would only fill the memory. */
export const LINE_BYTES_MAX = PROPOSAL_BYTES_MAX;

export interface JobOptions extends LineForm {
  /** Undefined: lines of text (text_input.ts). */
  readonly delimiter: Uint8Array | undefined;
  readonly batchCountMax: number;
  readonly report: (acknowledgement: Accepted) => void;
  /** Undefined where it would be in the way. */
  readonly progress: Progress | undefined;
}

type JobProducer = Pick<Producer, "send" | "waitForCapacity" | "close">;

/** Turns values and lines into batches, and knows which of them are in the log. */
export class ProduceJob {
  readonly #producer: JobProducer;
  readonly #options: JobOptions;
  readonly #builder = new RecordBuilder();
  #waiting = 0;
  /** Resolves when the last request has its answer, also a refusal. */
  #lastAnswer = Promise.resolve();
  /** The longest line of the next request. */
  #longestBytes = 0;
  /** The longest line that is in the log: the agent takes others of that length. */
  #takenBytes = 0;
  /** The last line that was read, and is no fault of its own. */
  #lineNumber = 0;
  #saidNuls = false;
  /** The last line of what is acknowledged, which is so in its order. */
  #doneLine = 0;
  #firstOffset: number | undefined;
  /** Why a report could not be written: that does not stop the work. */
  #reportFailure: unknown;
  /** Of the first record without an acknowledgement, where one was refused. */
  #outcome: Outcome = "not_done";

  constructor(producer: JobProducer, options: JobOptions) {
    this.#producer = producer;
    this.#options = options;
  }

  /** The last line for who looked on. */
  get summary(): string {
    const done = this.#options.progress?.summary ?? "";
    if (this.#firstOffset === undefined) return "No records were appended";
    return `Appended ${done}, starting at offset ${this.#firstOffset}`;
  }

  async values(values: Iterable<Uint8Array>): Promise<void> {
    for (const value of values) {
      const { json } = this.#options;
      const record = json === undefined
        ? { value }
        : json.read(value, this.#lineNumber + 1);
      if (record !== undefined) this.#add(record);
      this.#lineNumber += 1;
      if (this.#isFull()) await this.#sendAndWait();
    }
    this.#options.json?.end();
  }

  /** Tells in its failure with which line to go on. */
  async allLines(input: ReadableStream<Uint8Array>): Promise<void> {
    let failure: unknown;
    try {
      await this.#lines(input);
    } catch (error) {
      failure = error;
    }
    // What was sent before a line that is wrong is still on its way.
    await this.finish().catch((error) => failure ??= error);
    if (failure === undefined) return;
    const remark = this.#outcome === "unknown"
      ? whatIsOpen(this.#doneLine)
      : whereToGoOn(this.#doneLine, failure);
    if (remark !== undefined) printRemark(remark);
    throw failure;
  }

  async #lines(input: ReadableStream<Uint8Array>): Promise<void> {
    const { delimiter } = this.#options;
    const { chunks, splitter } = await openInput(input, delimiter);
    for await (const chunk of chunks) {
      await this.#addLines(splitter.split(chunk));
      this.#checkRest(splitter);
      this.#options.progress?.read(chunk.length);
      // Nothing on its way: do not let a slow typist wait for a full batch.
      if (this.#waiting === 0) this.#send();
    }
    const last = [...splitter.end()];
    const isAlone = this.#lineNumber === 0 && delimiter === undefined;
    if (isAlone && last.some(hasInnerReturn)) {
      printRemark(
        `the input has no newline, so it is a single record: ${NO_NEWLINE_ADVICE}`,
      );
    }
    await this.#addLines(last);
    this.#options.json?.end();
  }

  #checkRest({ pendingBytes, nulCount }: LineSplitter): void {
    const next = this.#lineNumber + 1;
    if (nulCount > 0 && !this.#saidNuls) {
      this.#saidNuls = true;
      printRemark(NULS_WARNING);
    }
    if (pendingBytes <= LINE_BYTES_MAX) return;
    throw new ProglogError(
      "too_large",
      `Cannot append line ${next}: it is longer than ${LINE_BYTES_MAX} bytes, the maximum size of a record`,
      { details: { kind: "long_line", line: next } },
    );
  }

  async #addLines(lines: Iterable<Line>): Promise<void> {
    for (const line of lines) {
      const length = line.end - line.start;
      if (length > BATCH_BYTES) {
        await this.#sendAndWait();
        // A refusal would also reject what is on its way, and not say for which line.
        if (length > this.#takenBytes) await this.#lastAnswer;
      }
      this.#longestBytes = Math.max(this.#longestBytes, length);
      this.#addLine(line);
      if (this.#isFull()) await this.#sendAndWait();
    }
  }

  /** Throws the last failure; an earlier try may have appended the records. */
  async finish(): Promise<void> {
    this.#send();
    try {
      await this.#producer.close();
    } catch (error) {
      if (!isProglogError(error) || this.#outcome === "not_done") throw error;
      throw withOutcome(error, this.#outcome);
    } finally {
      this.#options.progress?.stop();
    }
  }

  /** Throws where the offsets could not be written; the records are in the log. */
  checkReports(): void {
    if (this.#reportFailure === undefined) return;
    printRemark(
      "all records were appended, but not all offsets could be printed",
    );
    throw this.#reportFailure;
  }

  #report(acknowledgement: Accepted): void {
    if (this.#reportFailure !== undefined) return;
    try {
      this.#options.report(acknowledgement);
    } catch (error) {
      this.#reportFailure = error;
    }
  }

  #addLine(line: Line): void {
    const { bytes, start, end } = line;
    const number = this.#lineNumber + 1;
    addLine(this.#builder, { bytes, start, end, number }, this.#options);
    this.#lineNumber = number;
  }

  #add(record: NewRecord): void {
    const { common } = this.#options;
    this.#builder.add(common === undefined ? record : { ...record, ...common });
  }

  #isFull(): boolean {
    return this.#builder.count >= this.#options.batchCountMax ||
      this.#builder.size >= BATCH_BYTES;
  }

  async #sendAndWait(): Promise<void> {
    this.#send();
    await this.#producer.waitForCapacity();
  }

  #send(): void {
    if (this.#builder.count === 0) return;
    this.#waiting += 1;
    // The lines of an incomplete JSON object are not part of this batch.
    const openLine = this.#options.json?.openLine;
    const lastLine = openLine === undefined ? this.#lineNumber : openLine - 1;
    const bytes = this.#builder.size;
    const longestBytes = this.#longestBytes;
    this.#longestBytes = 0;
    const sent = this.#producer.send(this.#builder.take());
    this.#lastAnswer = sent.then((acknowledgement) => {
      const { offset, count } = acknowledgement;
      this.#waiting -= 1;
      this.#doneLine = lastLine;
      this.#takenBytes = Math.max(this.#takenBytes, longestBytes);
      this.#firstOffset ??= offset;
      this.#report(acknowledgement);
      this.#options.progress?.add(count, bytes);
    }, (error) => {
      // `finish` throws the failure, once for all requests.
      if (isProglogError(error) && outcomeOf(error) === "unknown") {
        this.#outcome = "unknown";
      }
    });
  }
}

function whatIsOpen(doneLine: number): string {
  const done = doneLine === 0
    ? "no line was acknowledged"
    : `lines 1 to ${doneLine} are in the log`;
  return `${done}, and later lines may have been appended: check the end of the log before you resume at line ${
    doneLine + 1
  }`;
}

function whereToGoOn(doneLine: number, failure: unknown): string | undefined {
  const next = doneLine + 1;
  const after = `\`tail -n +${next + 1} FILE\` skips line ${next}`;
  const isLong = isProglogError(failure, "too_large");
  if (doneLine === 0) {
    return isLong ? `nothing was appended; ${after}` : undefined;
  }
  const isOfLine = isLong ||
    (isProglogError(failure) && "line" in failure.details);
  return `lines 1 to ${doneLine} are in the log. Resume at line ${next} with \`tail -n +${next} FILE\`${
    isOfLine ? `; ${after}` : ""
  }`;
}
