/** `proglog produce --idempotency-key`: appends all input as one transaction. */
import { ProglogError } from "../../../core/errors.ts";
import { ATOMIC_WRITE_BYTES_MAX } from "../../../core/limits.ts";
import { type ProglogClient, RecordBuilder } from "../../../net/client/mod.ts";
import { isTerminal, standardInput } from "../../../net/os/terminal.ts";
import { printJson, printLine, printNotice } from "../../terminal/output.ts";
import {
  DUPLICATE_NOTICE,
  type IdempotencyValues,
  toIdempotencyOptions,
} from "../../options/idempotency_options.ts";
import type { Line } from "./line_splitter.ts";
import type { InputRecord } from "./input_schemas.ts";
import { describeLine, type LineFormat, parseLine } from "./produce_options.ts";
import { type InputSubject, isEncodingError } from "./record_encoder.ts";
import { NULS_WARNING, openInput } from "./text_input.ts";
import { formatPosition } from "../../text/positions.ts";

/** The source and the format of the records. */
export interface RecordSource extends LineFormat {
  /** The values of the records, or undefined to read the lines of stdin. */
  readonly values: Iterable<Uint8Array> | undefined;
  readonly delimiter: Uint8Array | undefined;
}

/** A record, and the number of the input line on which it ends. */
export interface NumberedRecord {
  /** The record, before it is encoded. */
  readonly record: InputRecord;
  readonly number: number;
  readonly subject: InputSubject;
}

/** The options of the command that select the target and the output. */
interface TargetOptions extends IdempotencyValues {
  readonly log: string;
  readonly topic?: string | undefined;
  readonly partition?: number | undefined;
  readonly json?: boolean | undefined;
}

/** Appends the records unless their key is a duplicate, and prints the first offset. */
export async function produceOnce(
  client: ProglogClient,
  source: RecordSource,
  options: TargetOptions,
): Promise<void> {
  const { log, topic } = options;
  const builder = await readRecords(source).catch((error) => {
    if (isEncodingError(error)) printNotice("nothing was appended");
    throw error;
  });
  const records = builder.take();
  const settings = toIdempotencyOptions(options);
  const target = topic === undefined ? { log } : { topic };
  const result = await client.produce(records, { ...settings, ...target });
  const { offset, duplicate } = result;
  const namesTopic = (topic ?? options.partition) !== undefined;
  const partition = namesTopic ? result.partition : undefined;
  if (duplicate) printNotice(DUPLICATE_NOTICE);
  if (options.json) printJson({ partition, offset, duplicate });
  else printLine(formatPosition({ partition, offset }));
}

async function readRecords(source: RecordSource): Promise<RecordBuilder> {
  const builder = new RecordBuilder();
  for await (const records of readRecordChunks(source)) {
    for (const { record, subject } of records) {
      builder.add(await source.encoder?.encode(record, subject) ?? record);
      checkSize(builder.size);
    }
  }
  if (builder.count > 0) return builder;
  throw new ProglogError(
    "invalid_argument",
    "Cannot append with --idempotency-key: the input has no records",
  );
}

/** Yields the records of each chunk of input. The caller must consume them in order. */
export async function* readRecordChunks(
  source: RecordSource,
): AsyncGenerator<Iterable<NumberedRecord>> {
  const { values, delimiter, json } = source;
  // As in a plain `produce`, only lines are split into a key and a value, or skipped.
  const format = values === undefined
    ? source
    : { ...source, keySeparator: undefined, encoder: undefined };
  let number = 0;
  function* parse(lines: Iterable<Line>): Generator<NumberedRecord> {
    for (const line of lines) {
      number += 1;
      const subject = values === undefined
        ? describeLine(number, json)
        : `record ${number}`;
      const record = parseLine({ ...line, number }, format);
      if (record !== undefined) yield { record, number, subject };
    }
  }
  const chunks = values === undefined
    ? readLines(delimiter)
    : [toLines(values)];
  for await (const lines of chunks) yield parse(lines);
  json?.end();
}

function* toLines(values: Iterable<Uint8Array>): Generator<Line> {
  for (const bytes of values) yield { bytes, start: 0, end: bytes.length };
}

async function* readLines(
  delimiter: Uint8Array | undefined,
): AsyncGenerator<Iterable<Line>> {
  if (isTerminal("stdin")) {
    printNotice("each line is a record; press Ctrl-D to finish");
  }
  const { chunks, splitter, warning } = await openInput(
    standardInput(),
    delimiter,
  );
  if (warning !== undefined) printNotice(warning);
  for await (const chunk of chunks) {
    yield splitter.split(chunk);
    checkSize(splitter.pendingBytes);
  }
  yield splitter.end();
  if (splitter.nulCount > 0) printNotice(NULS_WARNING);
}

function checkSize(sizeBytes: number): void {
  if (sizeBytes <= ATOMIC_WRITE_BYTES_MAX) return;
  throw new ProglogError(
    "too_large",
    `Cannot append the input: it exceeds the ${ATOMIC_WRITE_BYTES_MAX} bytes of one transaction; split it, and give each part its own key`,
  );
}
