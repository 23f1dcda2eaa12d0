/** The fixed buffers in which the floor program parses and builds messages. Numbers are big-endian. */

/** Bytes that can be passed to a system call. */
export type Bytes = Uint8Array<ArrayBuffer>;

/** A buffer that is filled at its end, and read from its start. */
export class ByteQueue {
  readonly bytes: Bytes;
  readonly view: DataView;
  /** The position of the next byte to read. */
  start = 0;
  /** The position of the next byte to write. */
  end = 0;

  constructor(capacityBytes: number) {
    this.bytes = new Uint8Array(capacityBytes);
    this.view = new DataView(this.bytes.buffer);
  }

  /** The number of unread bytes. */
  get size(): number {
    return this.end - this.start;
  }

  /** Moves the unread bytes to the start of the buffer. */
  compact(): void {
    if (this.start > 0) this.bytes.copyWithin(0, this.start, this.end);
    this.end -= this.start;
    this.start = 0;
  }

  /** Skips bytes, and returns their position. */
  skip(count: number): number {
    this.start += count;
    return this.start - count;
  }

  /** Reads bytes without copying them. */
  read(count: number): Bytes {
    return this.bytes.subarray(this.skip(count), this.start);
  }

  readVarint(): number {
    for (let value = 0, shift = 0;; shift += 7) {
      const byte = this.bytes[this.start++]!;
      value |= (byte & 0x7f) << shift;
      if (byte < 0x80) return value;
    }
  }

  /** Adds bytes that the caller fills, and returns their position. */
  reserve(count: number): number {
    this.end += count;
    return this.end - count;
  }

  write(bytes: ArrayLike<number>): this {
    this.bytes.set(bytes, this.reserve(bytes.length));
    return this;
  }

  writeInt8(value: number): this {
    this.view.setInt8(this.reserve(1), value);
    return this;
  }

  writeInt16(value: number): this {
    this.view.setInt16(this.reserve(2), value);
    return this;
  }

  writeInt32(value: number): this {
    this.view.setInt32(this.reserve(4), value);
    return this;
  }

  writeInt64(value: number): this {
    return this.writeInt32(Math.floor(value / 2 ** 32)).writeInt32(value);
  }

  writeVarint(value: number): this {
    for (; value >= 0x80; value >>>= 7) this.writeInt8(value | 0x80);
    return this.writeInt8(value);
  }
}
