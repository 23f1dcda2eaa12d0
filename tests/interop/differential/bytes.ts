/** The primitive types of Kafka's protocol, implemented without proglog's codec. */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";

/** Encodes a big-endian integer of `size` bytes. */
export function int(size: number, value: number | bigint): Buffer {
  const bytes = Buffer.alloc(8);
  bytes.writeBigInt64BE(BigInt(value));
  return bytes.subarray(8 - size);
}

/** Encodes an unsigned varint. */
export function uvarint(value: number | bigint): Buffer {
  const bytes = [];
  let rest = BigInt(value);
  for (; rest > 127n; rest >>= 7n) bytes.push(Number(rest & 127n) | 128);
  return Buffer.from([...bytes, Number(rest)]);
}

/** Encodes a zigzag varint. */
export function varint(value: number | bigint): Buffer {
  return uvarint(BigInt(value) << 1n ^ BigInt(value) >> 63n);
}

/** Converts an integer to a number, unless that would round it. */
export function narrow(value: bigint): number | bigint {
  return Number.isSafeInteger(Number(value)) ? Number(value) : value;
}

/** A cursor over a buffer. It throws if a read passes the end. */
export class Reader {
  readonly #bytes: Buffer;
  #position = 0;

  constructor(bytes: Buffer) {
    this.#bytes = bytes;
  }

  get remaining(): number {
    return this.#bytes.length - this.#position;
  }

  bytes(size: number): Buffer {
    assert(size >= 0 && size <= this.remaining, "The message is truncated");
    return this.#bytes.subarray(this.#position, this.#position += size);
  }

  int(size: number): number {
    return this.bytes(size).readIntBE(0, size);
  }

  int64(): bigint {
    return this.bytes(8).readBigInt64BE();
  }

  uvarint(): bigint {
    for (let value = 0n, shift = 0n;; shift += 7n) {
      const byte = this.int(1);
      value |= BigInt(byte & 127) << shift;
      if (byte >= 0) return value;
    }
  }

  varint(): bigint {
    const value = this.uvarint();
    return value >> 1n ^ -(value & 1n);
  }
}
