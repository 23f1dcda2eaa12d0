/**
 * The stored form of the transactions section. The layout is permanent:
 * ```
 * count x number of transactions with each of `TRANSACTION_OUTCOMES` |
 * count x idle ID, least recently used first |
 * count x { open ID | count x { log | ranges } | count x commit }, oldest first |
 * count x { log | forgotten offset | aborted ranges }
 * ```
 */
import { ByteReader, type ByteWriter } from "../../bytes/byte_codec.ts";
import { readList, writeList } from "../../bytes/byte_steps.ts";
import {
  enumeration,
  id64,
  type Layout,
  list,
  optional,
  struct,
  varint,
} from "../../bytes/layout.ts";
import type { Steps } from "../../timing/steps.ts";
import { GROUP_COMMIT, STRING } from "../groups/consumer_group_codec.ts";
import { LOG_ID } from "../logs/log_commands.ts";
import { PRODUCER_EPOCH } from "./commands.ts";
import type { IdTable } from "./id_table.ts";
import type { LogRanges } from "./log_ranges.ts";
import type { PendingOffsets } from "./pending_offsets.ts";
import { type Range, TRANSACTION_STATES } from "./types.ts";

const ID_FIELDS = {
  id: STRING,
  owner: STRING,
  producerId: id64,
  epoch: varint,
  previous: optional(PRODUCER_EPOCH),
  retiredProducerId: optional(id64),
  timeoutMs: varint,
  state: enumeration(TRANSACTION_STATES),
  updatedMs: varint,
} as const;

const OUTCOME_COUNTS = list(varint);
const IDLE_ID = struct(ID_FIELDS);
const OPEN_ID = struct({
  ...ID_FIELDS,
  openedIndex: varint,
  openedMs: varint,
  firstIndex: varint,
});

/** The tables of the section. */
export interface TransactionTables {
  readonly ids: IdTable;
  readonly ranges: LogRanges;
  readonly offsets: PendingOffsets;
}

/** Encodes the section. */
export function* writeTransactions(
  writer: ByteWriter,
  { ids, ranges, offsets }: TransactionTables,
  outcomeCounts: readonly number[],
): Steps {
  OUTCOME_COUNTS.write(writer, outcomeCounts);
  yield* writeList(writer, IDLE_ID, ids.idle);
  writer.varint(ids.open.size);
  for (const transaction of ids.open) {
    OPEN_ID.write(writer, transaction);
    writer.varint(transaction.ranges.size);
    for (const [logId, open] of transaction.ranges) {
      LOG_ID.write(writer, logId);
      yield* writeList(writer, createRangeLayout(), open);
      yield;
    }
    yield* writeList(writer, GROUP_COMMIT, offsets.list(transaction));
    yield;
  }
  writer.varint(ranges.logs.size);
  for (const [logId, { forgottenOffset, aborted }] of ranges.logs) {
    LOG_ID.write(writer, logId);
    writer.varint(forgottenOffset);
    yield* writeList(writer, createRangeLayout(), aborted);
    yield;
  }
}

/**
 * Decodes the section into empty tables, and returns the outcome counts. Throws
 * `corrupt` if it is malformed.
 */
export function* readTransactions(
  bytes: Uint8Array,
  tables: TransactionTables,
): Steps<readonly number[]> {
  const { ids, ranges } = tables;
  const reader = new ByteReader(bytes, "the transactions");
  const outcomeCounts = OUTCOME_COUNTS.read(reader);
  yield* readList(reader, IDLE_ID, (stored) => ids.add(stored));
  for (let remaining = reader.varint(); remaining > 0; remaining--) {
    yield* readOpenTransaction(reader, tables);
    yield;
  }
  for (let remaining = reader.varint(); remaining > 0; remaining--) {
    const logId = LOG_ID.read(reader);
    ranges.loadLog(logId, reader.varint());
    yield* readList(reader, createRangeLayout(), (range) => {
      ranges.addAborted(logId, [range]);
    });
    yield;
  }
  reader.end();
  yield* ranges.loadOpen(ids.open);
  return outcomeCounts;
}

function* readOpenTransaction(
  reader: ByteReader,
  { ids, offsets }: TransactionTables,
): Steps {
  const stored = OPEN_ID.read(reader);
  const transaction = Object.assign(ids.add(stored), stored);
  transaction.ranges = new Map();
  for (let remaining = reader.varint(); remaining > 0; remaining--) {
    const open: Range[] = [];
    transaction.ranges.set(LOG_ID.read(reader), open);
    yield* readList(reader, createRangeLayout(), (range) => open.push(range));
    yield;
  }
  yield* readList(reader, GROUP_COMMIT, (commit) => {
    offsets.add(transaction, commit);
  });
}

/**
 * Returns the layout for the rows of one list of ascending ranges. A range is two
 * varints: its distance from the end of the previous range, and its length.
 */
function createRangeLayout(): Layout<Range> {
  let previousEnd = 0;
  return {
    read(reader) {
      const from = previousEnd + reader.varint();
      previousEnd = from + reader.varint();
      return { from, end: previousEnd };
    },
    write(writer, { from, end }) {
      writer.varint(from - previousEnd);
      writer.varint(end - from);
      previousEnd = end;
    },
  };
}
