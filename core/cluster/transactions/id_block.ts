/**
 * Encodes idle transactional IDs in immutable, sorted blocks. Each row stores only
 * its differences from the previous one, so an ID that continues a numbered series
 * takes about six bytes. The layout is permanent:
 * ```
 * block   HEADER | rows to the end
 * row     flags u8
 *         | shared prefix length u8, suffix text     unless NEXT_IN_SERIES
 *         | owner index varint, timeout varint       if NEW_SETTINGS
 *         | epoch varint                             if NEW_EPOCH
 *         | minute of last use, zigzag delta         if NEW_MINUTE
 *         | high half of producer ID, zigzag delta | low half u32
 *         | EARLIER_EPOCHS                           if HAS_EARLIER_EPOCHS
 * ```
 */
import { ByteReader, ByteWriter } from "../../bytes/byte_codec.ts";
import {
  id64,
  list,
  optional,
  struct,
  text,
  type ValueOf,
  varint,
} from "../../bytes/layout.ts";
import { MINUTE_MS } from "../../timing/time.ts";
import { STRING } from "../groups/consumer_group_codec.ts";
import { PRODUCER_EPOCH } from "./commands.ts";
import { type IdleId, TRANSACTION_STATES } from "./types.ts";

const STATE_MASK = 0x03;
const NEXT_IN_SERIES = 0x04;
const NEW_SETTINGS = 0x08;
const NEW_EPOCH = 0x10;
const NEW_MINUTE = 0x20;
const HAS_EARLIER_EPOCHS = 0x40;
const IS_EXPIRED = 0x80;

const DESCRIPTION = "a block of transactional IDs";

const HEADER = struct({
  firstId: text,
  count: varint,
  /** The earliest time at which one of the IDs was last used. */
  oldestMs: varint,
  /** The number of recovery fences that preceded the block. */
  generation: varint,
  /** The owners of the IDs, and the size of their rows. */
  owners: list(struct({ name: STRING, sizeBytes: varint })),
});

const EARLIER_EPOCHS = struct({
  previous: optional(PRODUCER_EPOCH),
  retiredProducerId: optional(id64),
});

/** An encoded block and its decoded header. */
export interface IdBlock {
  readonly header: ValueOf<typeof HEADER>;
  readonly bytes: Uint8Array;
}

/** Orders IDs by length and then by code unit, which keeps a numbered series together. */
export function compareIds(a: string, b: string): number {
  return a.length - b.length || (a < b ? -1 : Number(a > b));
}

/** Decodes the header of a block. Throws `corrupt` if it is malformed. */
export function openBlock(bytes: Uint8Array): IdBlock {
  return { header: HEADER.read(new ByteReader(bytes, DESCRIPTION)), bytes };
}

/** Encodes one or more sorted IDs. Their times are rounded up to a minute. */
export function encodeBlock(
  rows: readonly IdleId[],
  generation: number,
): IdBlock {
  const firstId = rows[0]!.id;
  const owners = Array.from(
    new Set(rows.map(({ owner }) => owner)),
    (name) => ({ name, sizeBytes: 0 }),
  );
  const codec = new RowCodec(firstId, owners);
  const body = new ByteWriter();
  let oldestMs = Infinity;
  for (const row of rows) {
    const start = body.length;
    codec.write(body, row);
    owners[codec.ownerIndex]!.sizeBytes += body.length - start;
    oldestMs = Math.min(oldestMs, toMinute(row) * MINUTE_MS);
  }
  const writer = new ByteWriter();
  HEADER.write(writer, {
    firstId,
    count: rows.length,
    oldestMs,
    generation,
    owners,
  });
  writer.raw(body.finish());
  return openBlock(writer.finish().slice());
}

/** Decodes the IDs of a block. Throws `corrupt` if it is malformed. */
export function decodeBlock({ bytes }: IdBlock): IdleId[] {
  const reader = new ByteReader(bytes, DESCRIPTION);
  const { firstId, count, owners } = HEADER.read(reader);
  const codec = new RowCodec(firstId, owners);
  const rows: IdleId[] = [];
  while (rows.length < count) rows.push(codec.read(reader));
  reader.end();
  return rows;
}

/** The encoder or decoder of the rows of one block. It holds the previous row's fields. */
class RowCodec {
  ownerIndex = 0;
  readonly #owners: readonly { readonly name: string }[];
  #id: string;
  #timeoutMs = 0;
  #epoch = 0;
  #minute = 0;
  #producerHigh = 0;

  constructor(firstId: string, owners: readonly { readonly name: string }[]) {
    this.#id = firstId;
    this.#owners = owners;
  }

  write(writer: ByteWriter, row: IdleId): void {
    const flags = this.#getFlags(row);
    writer.u8(flags);
    if (!(flags & NEXT_IN_SERIES)) {
      const length = getSharedLength(this.#id, row.id);
      writer.u8(length);
      writer.text(row.id.slice(length));
    }
    if (flags & NEW_SETTINGS) {
      this.ownerIndex = this.#owners.findIndex(({ name }) =>
        name === row.owner
      );
      writer.varint(this.ownerIndex);
      writer.varint(row.timeoutMs);
    }
    if (flags & NEW_EPOCH) writer.varint(row.epoch);
    if (flags & NEW_MINUTE) writeZigzag(writer, toMinute(row) - this.#minute);
    const producerHigh = Number(row.producerId >> 32n);
    writeZigzag(writer, producerHigh - this.#producerHigh);
    writer.u32(Number(BigInt.asUintN(32, row.producerId)));
    if (flags & HAS_EARLIER_EPOCHS) EARLIER_EPOCHS.write(writer, row);
    this.#id = row.id;
    this.#timeoutMs = row.timeoutMs;
    this.#epoch = row.epoch;
    this.#minute = toMinute(row);
    this.#producerHigh = producerHigh;
  }

  #getFlags(row: IdleId): number {
    const hasSameSettings = row.timeoutMs === this.#timeoutMs &&
      row.owner === this.#owners[this.ownerIndex]!.name;
    const hasEarlierEpochs =
      (row.previous ?? row.retiredProducerId) !== undefined;
    return TRANSACTION_STATES.indexOf(row.state) |
      (row.id === findNextInSeries(this.#id) ? NEXT_IN_SERIES : 0) |
      (hasSameSettings ? 0 : NEW_SETTINGS) |
      (row.epoch === this.#epoch ? 0 : NEW_EPOCH) |
      (toMinute(row) === this.#minute ? 0 : NEW_MINUTE) |
      (hasEarlierEpochs ? HAS_EARLIER_EPOCHS : 0) |
      (row.isExpired ? IS_EXPIRED : 0);
  }

  read(reader: ByteReader): IdleId {
    const flags = reader.u8();
    this.#id = flags & NEXT_IN_SERIES
      ? findNextInSeries(this.#id) ?? reader.fail("an ID has no successor")
      : this.#id.slice(0, reader.u8()) + reader.text();
    if (flags & NEW_SETTINGS) {
      this.ownerIndex = reader.varint();
      this.#timeoutMs = reader.varint();
    }
    if (flags & NEW_EPOCH) this.#epoch = reader.varint();
    if (flags & NEW_MINUTE) this.#minute += readZigzag(reader);
    this.#producerHigh += readZigzag(reader);
    const producerId = BigInt(this.#producerHigh) << 32n | BigInt(reader.u32());
    const earlier = flags & HAS_EARLIER_EPOCHS
      ? EARLIER_EPOCHS.read(reader)
      : undefined;
    return {
      id: this.#id,
      owner: this.#owners[this.ownerIndex]?.name ??
        reader.fail("an owner is unknown"),
      producerId,
      epoch: this.#epoch,
      previous: earlier?.previous,
      retiredProducerId: earlier?.retiredProducerId,
      isExpired: (flags & IS_EXPIRED) !== 0,
      timeoutMs: this.#timeoutMs,
      state: TRANSACTION_STATES[flags & STATE_MASK]!,
      updatedMs: this.#minute * MINUTE_MS,
    };
  }
}

function toMinute({ updatedMs }: IdleId): number {
  return Math.ceil(updatedMs / MINUTE_MS);
}

/** Increments the decimal number that ends an ID, if it has one and no digit is added. */
function findNextInSeries(id: string): string | undefined {
  let at = id.length - 1;
  while (id[at] === "9") at--;
  const digit = id.charCodeAt(at) - 0x30;
  return digit >= 0 && digit < 9
    ? `${id.slice(0, at)}${digit + 1}`.padEnd(id.length, "0")
    : undefined;
}

/** Returns the number of leading code units that two IDs share, in whole code points. */
function getSharedLength(a: string, b: string): number {
  let length = 0;
  while (length < b.length && a.codePointAt(length) === b.codePointAt(length)) {
    length++;
  }
  return length;
}

function writeZigzag(writer: ByteWriter, value: number): void {
  writer.varint(value < 0 ? -2 * value - 1 : 2 * value);
}

function readZigzag(reader: ByteReader): number {
  const code = reader.varint();
  return code % 2 === 0 ? code / 2 : -(code + 1) / 2;
}
