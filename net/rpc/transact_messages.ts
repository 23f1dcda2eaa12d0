/**
 * The codec of Transactions.Transact. Appends are written by hand, because generated
 * code would decode and encode every record.
 */
import { ByteWriter } from "../../core/bytes/byte_codec.ts";
import { EMPTY_BYTES, varintLength } from "../../core/bytes/bytes.ts";
import {
  readFixed64,
  readText,
  readVarint,
  skipBytes,
  skipField,
  WIRE_BYTES,
  WIRE_FIXED64,
  WIRE_VARINT,
  type WireReader,
} from "../../core/bytes/wire_reader.ts";
import { ProglogError } from "../../core/errors.ts";
import {
  ATOMIC_WRITE_APPENDS_MAX,
  ATOMIC_WRITE_PARTS_MAX,
  KEY_CONDITIONS_MAX,
} from "../../core/limits.ts";
import { type Codec, getSourceMessage, withSource } from "./codec.ts";
import {
  TransactRequest_AppendSchema,
  TransactRequestSchema,
  TransactResponseSchema,
} from "./gen/proglog/v1/transactions_pb.ts";
import {
  joinRecords,
  REQUEST_RECORDS_MAX,
  skipRecords,
  TAG_RECORDS,
  tooManyRecordsError,
} from "./log_messages.ts";
import { decodeResponse, encode } from "./protobuf.ts";
import type {
  TransactAppend,
  TransactCommit,
  TransactJob,
  TransactKeyCondition,
  TransactRequest,
  TransactResponse,
} from "./types.ts";

/** The tags of TransactRequest. */
const REQUEST = {
  appends: 1 * 8 + WIRE_BYTES,
  commits: 2 * 8 + WIRE_BYTES,
  jobs: 3 * 8 + WIRE_BYTES,
  producerId: 4 * 8 + WIRE_FIXED64,
  sequence: 5 * 8 + WIRE_VARINT,
  idempotencyKey: 6 * 8 + WIRE_BYTES,
  idempotencyTtlMs: 7 * 8 + WIRE_VARINT,
};
const TAG_EXPECT_KEYS = 5 * 8 + WIRE_BYTES;
const TAG_OFFSETS = 1 * 8 + WIRE_BYTES;
const TAG_DUPLICATE = 2 * 8 + WIRE_VARINT;

/** A nested message whose fields are scalars, numbered from 1. */
interface PartLayout<Part> {
  readonly fields: readonly (keyof Part)[];
  readonly defaults: Part;
}

const APPEND: PartLayout<TransactAppend> = {
  fields: ["log", "topic", "expectNextOffset", "expectLogId"],
  defaults: {
    log: "",
    topic: "",
    expectLogId: 0,
    expectKeys: [],
    records: EMPTY_BYTES,
  },
};
const KEY_CONDITION: PartLayout<TransactKeyCondition> = {
  fields: ["key", "offset", "partition", "absent"],
  defaults: { key: EMPTY_BYTES, absent: false },
};
const COMMIT: PartLayout<TransactCommit> = {
  fields: ["log", "cursor", "from", "nextOffset", "epoch"],
  defaults: { log: "", cursor: "", nextOffset: 0, epoch: 0 },
};
const JOB: PartLayout<TransactJob> = {
  fields: ["log", "queue", "worker", "offset", "epoch"],
  defaults: { log: "", queue: "", worker: "", offset: 0, epoch: 0 },
};

/** Maximum number of fields other than records, which bounds the time to decode them. */
const FIELDS_MAX = 8 *
  (ATOMIC_WRITE_APPENDS_MAX + KEY_CONDITIONS_MAX + 2 * ATOMIC_WRITE_PARTS_MAX);
/** Maximum size of a name to decode. Validation rejects shorter ones too. */
const NAME_BYTES_MAX = 1_024;

const utf8Encoder = new TextEncoder();

/** The codec of Transactions.Transact and Transactions.TransactIf. */
export const TRANSACT_CODEC: Codec<TransactRequest, TransactResponse> = {
  decodeRequest: (bytes) =>
    withSource(new RequestDecoder().decode(bytes), bytes),
  encodeRequest: (request) =>
    getSourceMessage(request) ?? encodeRequest(request),
  decodeResponse: (bytes) => {
    const { offsets, duplicate } = decodeResponse(
      TransactResponseSchema,
      bytes,
    );
    return { offsets: offsets.map(Number), ...(duplicate && { duplicate }) };
  },
  encodeResponse: ({ offsets, duplicate }) => {
    const writer = new ByteWriter();
    writer.u8(TAG_OFFSETS);
    writer.varint(offsets.reduce((sum, value) => sum + varintLength(value), 0));
    for (const offset of offsets) writer.varint(offset);
    if (duplicate) writer.raw(Uint8Array.of(TAG_DUPLICATE, 1));
    return writer.finish();
  },
};

/** Decodes one request, and bounds the number of its fields and records. */
class RequestDecoder {
  #fieldCount = 0;
  #recordCount = 0;

  decode(bytes: Uint8Array): TransactRequest {
    const appends: TransactAppend[] = [];
    const commits: TransactCommit[] = [];
    const jobs: TransactJob[] = [];
    let producerId = 0n;
    let sequence = 0;
    let idempotencyKey: string | undefined;
    let idempotencyTtlMs: number | undefined;
    const reader = { bytes, position: 0 };
    while (reader.position < bytes.length) {
      const tag = this.#readTag(reader);
      if (tag === REQUEST.appends) appends.push(this.#read(reader, APPEND));
      else if (tag === REQUEST.jobs) jobs.push(this.#read(reader, JOB));
      else if (tag === REQUEST.producerId) producerId = readFixed64(reader);
      else if (tag === REQUEST.sequence) sequence = readVarint(reader);
      else if (tag === REQUEST.commits) {
        commits.push(this.#read(reader, COMMIT));
      } else if (tag === REQUEST.idempotencyKey) {
        idempotencyKey = readText(reader, NAME_BYTES_MAX);
      } else if (tag === REQUEST.idempotencyTtlMs) {
        idempotencyTtlMs = readVarint(reader);
      } else skipField(reader, tag);
    }
    return {
      appends,
      commits,
      jobs,
      producerId,
      sequence,
      idempotencyKey,
      idempotencyTtlMs,
    };
  }

  /** Reads the length and the fields of a nested message. */
  #read<Part>(outer: WireReader, { fields, defaults }: PartLayout<Part>): Part {
    const partStart = skipBytes(outer, readVarint(outer));
    const bytes = outer.bytes.subarray(partStart, outer.position);
    const reader = { bytes, position: 0 };
    const part = { ...defaults } as Record<PropertyKey, unknown>;
    const runs: Uint8Array[] = [];
    const conditions: TransactKeyCondition[] = [];
    while (reader.position < bytes.length) {
      const start = reader.position;
      const tag = this.#readTag(reader);
      const name = fields[Math.floor(tag / 8) - 1];
      if (tag === TAG_RECORDS && "records" in part) {
        this.#recordCount += skipRecords(reader, start);
        runs.push(bytes.subarray(start, reader.position));
      } else if (tag === TAG_EXPECT_KEYS && "expectKeys" in part) {
        conditions.push(this.#read(reader, KEY_CONDITION));
      } else if (
        name !== undefined && tag % 8 === getWireType(defaults[name])
      ) {
        part[name] = readScalar(reader, defaults[name]);
      } else skipField(reader, tag);
    }
    if (this.#recordCount > REQUEST_RECORDS_MAX) throw tooManyRecordsError();
    if (runs.length > 0) part["records"] = joinRecords(runs);
    if (conditions.length > 0) part["expectKeys"] = conditions;
    return part as Part;
  }

  #readTag(reader: WireReader): number {
    if (++this.#fieldCount <= FIELDS_MAX) return readVarint(reader);
    throw new ProglogError(
      "too_large",
      `Cannot decode the transaction: it has over ${FIELDS_MAX} fields`,
    );
  }
}

/** Returns the wire type of a field with a default value. */
function getWireType(defaultValue: unknown): number {
  return typeof defaultValue === "string" || defaultValue === EMPTY_BYTES
    ? WIRE_BYTES
    : WIRE_VARINT;
}

/** Reads a field that has the type of its default value. */
function readScalar(reader: WireReader, defaultValue: unknown): unknown {
  if (typeof defaultValue === "string") return readText(reader, NAME_BYTES_MAX);
  const value = readVarint(reader);
  if (defaultValue === EMPTY_BYTES) {
    return reader.bytes.subarray(skipBytes(reader, value), reader.position);
  }
  return typeof defaultValue === "boolean" ? value !== 0 : value;
}

function encodeRequest(request: TransactRequest): Uint8Array {
  const { appends, commits, jobs, producerId, sequence } = request;
  const writer = new ByteWriter();
  for (const append of appends) {
    const head = encodeAppendHead(append);
    writer.u8(REQUEST.appends);
    writer.varint(head.length + append.records.length);
    writer.raw(head);
    writer.raw(append.records);
  }
  if (commits.length + jobs.length > 0) {
    writer.raw(encode(TransactRequestSchema, { commits, jobs }));
  }
  const { idempotencyKey, idempotencyTtlMs } = request;
  if (idempotencyKey !== undefined || idempotencyTtlMs !== undefined) {
    writer.raw(
      encode(TransactRequestSchema, { idempotencyKey, idempotencyTtlMs }),
    );
  }
  writer.u8(REQUEST.sequence);
  writer.varint(sequence);
  writer.u8(REQUEST.producerId);
  writer.id64(producerId);
  const bytes = writer.finish();
  // A fixed64 is little-endian.
  bytes.subarray(-8).reverse();
  return bytes;
}

/** Encodes the fields of an append other than its records. */
function encodeAppendHead(append: TransactAppend): Uint8Array {
  const writer = new ByteWriter();
  for (const [index, name] of APPEND.fields.entries()) {
    const value = append[name];
    if (value === APPEND.defaults[name]) continue;
    if (typeof value === "number") {
      writer.u8((index + 1) * 8 + WIRE_VARINT);
      writer.varint(value);
    } else if (typeof value === "string") {
      const bytes = utf8Encoder.encode(value);
      writer.u8((index + 1) * 8 + WIRE_BYTES);
      writer.varint(bytes.length);
      writer.raw(bytes);
    }
  }
  const { expectKeys } = append;
  if (expectKeys.length > 0) {
    writer.raw(encode(TransactRequest_AppendSchema, { expectKeys }));
  }
  return writer.finish();
}
