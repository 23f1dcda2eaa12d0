/**
 * The static and dynamic tables of HPACK (RFC 7541 sections 2.3 and 4). The
 * encoder and the decoder each have a dynamic table. A new entry gets index 62
 * and shifts the others, so each entry also has a serial number that never
 * changes. After n insertions, the indexes 62, 63 and 64 refer to the serial
 * numbers n - 1, n - 2 and n - 3.
 */
import type { HeaderField } from "../types.ts";

/**
 * The overhead that each entry adds to the table size (RFC 7541 section 4.1).
 */
const ENTRY_OVERHEAD_BYTES = 32;

/** Returns the size that a field contributes to a table or a header list. */
export function fieldSizeBytes(name: string, value: string): number {
  return name.length + value.length + ENTRY_OVERHEAD_BYTES;
}

/** The HPACK dynamic table: a size-bounded FIFO of header fields. */
export class DynamicTable {
  /**
   * A ring buffer whose length is a power of two. The entry with serial `s` is
   * at `s % length`.
   */
  #ring: (HeaderField | undefined)[] = new Array(16).fill(undefined);
  /** The serial number of the next entry. */
  #nextSerial = 0;
  #count = 0;
  #sizeBytes = 0;
  #capacityBytes: number;
  #generation = 0;
  readonly #onEvict: ((field: HeaderField, serial: number) => void) | undefined;

  constructor(
    capacityBytes: number,
    onEvict?: (field: HeaderField, serial: number) => void,
  ) {
    this.#capacityBytes = capacityBytes;
    this.#onEvict = onEvict;
  }

  /** The total size of the entries. */
  get sizeBytes(): number {
    return this.#sizeBytes;
  }

  /** The maximum size of the table. */
  get capacityBytes(): number {
    return this.#capacityBytes;
  }

  /** A counter that changes whenever an index may refer to a different entry. */
  get generation(): number {
    return this.#generation;
  }

  /**
   * Returns the field at an HPACK index (62 or higher), or undefined if there
   * is none.
   */
  at(index: number): HeaderField | undefined {
    const position = index - STATIC_COUNT;
    if (position < 1 || position > this.#count) return undefined;
    return this.#ring[(this.#nextSerial - position) & (this.#ring.length - 1)];
  }

  /**
   * Returns the current HPACK index of the entry with the given serial number.
   */
  indexOfSerial(serial: number): number {
    return STATIC_COUNT + this.#nextSerial - serial;
  }

  /**
   * Adds a field, evicting old entries as needed, and returns its serial
   * number. A field larger than the capacity empties the table and returns -1
   * (section 4.4).
   */
  add(field: HeaderField): number {
    const sizeBytes = fieldSizeBytes(field[0], field[1]);
    this.#generation += 1;
    this.#evictTo(this.#capacityBytes - sizeBytes);
    if (sizeBytes > this.#capacityBytes) return -1;
    if (this.#count === this.#ring.length) this.#growRing();
    const serial = this.#nextSerial++;
    this.#ring[serial & (this.#ring.length - 1)] = field;
    this.#count += 1;
    this.#sizeBytes += sizeBytes;
    return serial;
  }

  /** Changes the capacity and evicts the entries that no longer fit. */
  resize(capacityBytes: number): void {
    this.#generation += 1;
    this.#capacityBytes = capacityBytes;
    this.#evictTo(capacityBytes);
  }

  #evictTo(sizeBytes: number): void {
    while (this.#sizeBytes > sizeBytes && this.#count > 0) {
      const serial = this.#nextSerial - this.#count;
      const position = serial & (this.#ring.length - 1);
      const field = this.#ring[position]!;
      this.#ring[position] = undefined;
      this.#count -= 1;
      this.#sizeBytes -= fieldSizeBytes(field[0], field[1]);
      this.#onEvict?.(field, serial);
    }
  }

  #growRing(): void {
    const oldRing = this.#ring;
    const ring = new Array<HeaderField | undefined>(oldRing.length * 2).fill(
      undefined,
    );
    for (
      let serial = this.#nextSerial - this.#count;
      serial < this.#nextSerial;
      serial++
    ) {
      ring[serial & (ring.length - 1)] = oldRing[serial & (oldRing.length - 1)];
    }
    this.#ring = ring;
  }
}

/** The static table (RFC 7541 appendix A). HPACK index 1 is element 0. */
export const STATIC_FIELDS: readonly HeaderField[] = [
  [":authority", ""],
  [":method", "GET"],
  [":method", "POST"],
  [":path", "/"],
  [":path", "/index.html"],
  [":scheme", "http"],
  [":scheme", "https"],
  [":status", "200"],
  [":status", "204"],
  [":status", "206"],
  [":status", "304"],
  [":status", "400"],
  [":status", "404"],
  [":status", "500"],
  ["accept-charset", ""],
  ["accept-encoding", "gzip, deflate"],
  ["accept-language", ""],
  ["accept-ranges", ""],
  ["accept", ""],
  ["access-control-allow-origin", ""],
  ["age", ""],
  ["allow", ""],
  ["authorization", ""],
  ["cache-control", ""],
  ["content-disposition", ""],
  ["content-encoding", ""],
  ["content-language", ""],
  ["content-length", ""],
  ["content-location", ""],
  ["content-range", ""],
  ["content-type", ""],
  ["cookie", ""],
  ["date", ""],
  ["etag", ""],
  ["expect", ""],
  ["expires", ""],
  ["from", ""],
  ["host", ""],
  ["if-match", ""],
  ["if-modified-since", ""],
  ["if-none-match", ""],
  ["if-range", ""],
  ["if-unmodified-since", ""],
  ["last-modified", ""],
  ["link", ""],
  ["location", ""],
  ["max-forwards", ""],
  ["proxy-authenticate", ""],
  ["proxy-authorization", ""],
  ["range", ""],
  ["referer", ""],
  ["refresh", ""],
  ["retry-after", ""],
  ["server", ""],
  ["set-cookie", ""],
  ["strict-transport-security", ""],
  ["transfer-encoding", ""],
  ["user-agent", ""],
  ["vary", ""],
  ["via", ""],
  ["www-authenticate", ""],
];

/** The number of entries in the static table. */
export const STATIC_COUNT = STATIC_FIELDS.length;

/** The static table entries that share a name. */
export interface StaticNameEntries {
  /** The lowest index with this name, from 1 to 61. */
  readonly index: number;
  /** The index of each entry, by its value. */
  readonly valueIndexes: ReadonlyMap<string, number>;
}

/** The static table by name, for the encoder. */
export const STATIC_NAMES: ReadonlyMap<string, StaticNameEntries> =
  indexNames();

function indexNames(): ReadonlyMap<string, StaticNameEntries> {
  const names = new Map<
    string,
    { index: number; valueIndexes: Map<string, number> }
  >();
  STATIC_FIELDS.forEach(([name, value], position) => {
    const entries = names.get(name) ??
      { index: position + 1, valueIndexes: new Map<string, number>() };
    entries.valueIndexes.set(value, position + 1);
    names.set(name, entries);
  });
  return names;
}
