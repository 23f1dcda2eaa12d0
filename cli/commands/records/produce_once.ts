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
import { addLine, type LineFormat } from "./produce_options.ts";
import { NULS_WARNING, openInput } from "./text_input.ts";

/** The source and the format of the records. */
interface RecordSource extends LineFormat {
  /** The values of the records, or undefined to read the lines of stdin. */
  readonly values: Iterable<Uint8Array> | undefined;
  readonly delimiter: Uint8Array | undefined;
}

/** The options of the command that select the target and the output. */
interface TargetOptions extends IdempotencyValues {
  readonly log: string;
  readonly topic?: string | undefined;
  readonly json?: boolean | undefined;
}

/** Appends the records unless their key is a duplicate, and prints the first offset. */
export async function produceOnce(
  client: ProglogClient,
  source: RecordSource,
  options: TargetOptions,
): Promise<void> {
  const { log, topic } = options;
  const records = (await readRecords(source)).take();
  const settings = toIdempotencyOptions(options);
  const { offset, duplicate } = topic === undefined
    ? await client.produce(records, { ...settings, log })
    : await client.topic(topic).produce(records, settings).then((
      { firstOffset, duplicate },
    ) => ({ offset: firstOffset, duplicate }));
  if (duplicate) printNotice(DUPLICATE_NOTICE);
  if (options.json) printJson({ offset, duplicate });
  else printLine(`${offset}`);
}

async function readRecords(source: RecordSource): Promise<RecordBuilder> {
  const { values, delimiter, json } = source;
  // As without an idempotency key, only lines are split into a key and a value.
  const format = values === undefined
    ? source
    : { ...source, keySeparator: undefined };
  const builder = new RecordBuilder();
  let number = 0;
  for await (
    const line of values === undefined ? readLines(delimiter) : toLines(values)
  ) {
    addLine(builder, { ...line, number: ++number }, format);
    checkSize(builder.size);
  }
  json?.end();
  if (builder.count > 0) return builder;
  throw new ProglogError(
    "invalid_argument",
    "Cannot append with --idempotency-key: the input has no records",
  );
}

function* toLines(values: Iterable<Uint8Array>): Generator<Line> {
  for (const bytes of values) yield { bytes, start: 0, end: bytes.length };
}

async function* readLines(
  delimiter: Uint8Array | undefined,
): AsyncGenerator<Line> {
  if (isTerminal("stdin")) {
    printNotice("each line is a record; press Ctrl-D to finish");
  }
  const { chunks, splitter, warning } = await openInput(
    standardInput(),
    delimiter,
  );
  if (warning !== undefined) printNotice(warning);
  for await (const chunk of chunks) {
    yield* splitter.split(chunk);
    checkSize(splitter.pendingBytes);
  }
  yield* splitter.end();
  if (splitter.nulCount > 0) printNotice(NULS_WARNING);
}

function checkSize(sizeBytes: number): void {
  if (sizeBytes <= ATOMIC_WRITE_BYTES_MAX) return;
  throw new ProglogError(
    "too_large",
    `Cannot append with --idempotency-key: the input exceeds the ${ATOMIC_WRITE_BYTES_MAX} bytes of one transaction`,
  );
}
