/**
 * The section of the replicated state that holds the bases of Durable Streams. A base
 * lists the producers at the start offset of a stream whose last full state has been
 * trimmed (producers.ts). The layouts are permanent.
 */
import { ByteReader, type ByteWriter } from "../../bytes/byte_codec.ts";
import { EMPTY_BYTES } from "../../bytes/bytes.ts";
import {
  decode,
  encode,
  type Layout,
  struct,
  union,
  type ValueOf,
  variant,
  varint,
} from "../../bytes/layout.ts";
import { isProglogError, ProglogError } from "../../errors.ts";
import type { LogId } from "../../ids.ts";
import type { Steps } from "../../timing/steps.ts";
import { LOG_ID } from "../logs/log_commands.ts";
import type { Logs } from "../logs/logs.ts";
import type {
  Command,
  CommandResult,
  TableSection,
} from "../replicated_state.ts";
import { decodeProducers, type StreamProducers } from "./producers.ts";
import { STREAM_BASES } from "../section_tags.ts";

/** Maximum total size of the bases. Replicas enforce it, so it is permanent. */
const BYTES_MAX = 16 * 1024 * 1024;
/** The size that a base counts as at least, which bounds their number. */
const BASE_BYTES_MIN = 1024;

const BYTES: Layout<Uint8Array> = {
  read: (reader) => new Uint8Array(reader.raw(reader.varint())),
  write(writer, bytes) {
    writer.varint(bytes.length);
    writer.raw(bytes);
  },
};

const BASE_FIELDS = {
  logId: LOG_ID,
  startOffset: varint,
  /** The producers of the records before `startOffset`, from `encodeProducers`. */
  state: BYTES,
} as const;

const BASE = struct(BASE_FIELDS);

const COMMAND = union({
  /** Stores a base, unless the stream has one for a later offset. */
  save: variant(1, BASE_FIELDS),
  /** Removes a base if it is unused. */
  release: variant(2, { logId: LOG_ID }),
});

/** The base of one stream. */
export type StreamBase = ValueOf<typeof BASE>;

/** Encodes a command of this section. */
export function encodeBaseCommand(command: ValueOf<typeof COMMAND>): Command {
  return { section: STREAM_BASES, bytes: encode(COMMAND, command) };
}

/** The bases of the streams of a Raft group. */
export class StreamBases implements TableSection {
  readonly #logs: Pick<Logs, "get">;
  #bases = new Map<LogId, StreamBase>();
  #bytes = 0;

  constructor(logs: Pick<Logs, "get">) {
    this.#logs = logs;
  }

  /** Whether streams may store deltas. Half of the space is reserved for existing chains. */
  get hasRoom(): boolean {
    return this.#bytes < BYTES_MAX / 2;
  }

  /** Returns the producers in the base of a stream, or none if it has no base. */
  get(logId: LogId): StreamProducers {
    const base = this.#bases.get(logId);
    if (base === undefined || this.isUnused(base)) return [];
    return decodeProducers(base.state)?.producers ?? [];
  }

  /** Iterates over all bases. */
  values(): Iterable<StreamBase> {
    return this.#bases.values();
  }

  /** Reports whether the stream of a base is deleted, empty or trimmed further. */
  isUnused({ logId, startOffset }: StreamBase): boolean {
    const log = this.#logs.get(logId);
    return log === undefined || log.startOffset > startOffset ||
      log.startOffset === log.nextOffset;
  }

  /** Returns `too_large` if a base does not fit in the section. */
  checkSpace(base: StreamBase): ProglogError | undefined {
    if (this.#getBytesWith(base) <= BYTES_MAX) return undefined;
    return new ProglogError(
      "too_large",
      `The producers of trimmed streams are limited to ${BYTES_MAX} bytes in total`,
    );
  }

  /** Executes a command. The response is empty. */
  execute(bytes: Uint8Array): CommandResult {
    try {
      const command = decode(COMMAND, bytes, "a command for a stream's base");
      if (command.kind === "save") return this.#save(command);
      const base = this.#bases.get(command.logId);
      if (base !== undefined && this.isUnused(base)) this.#remove(base);
      return SUCCESS;
    } catch (error) {
      if (!isProglogError(error)) throw error;
      return { ok: false, reason: error.code, message: error.message };
    }
  }

  /** Prepares the section for a backup of the selected logs. */
  retainLogs(isKept: (logId: LogId) => boolean): void {
    for (const base of this.#bases.values()) {
      if (!isKept(base.logId) || this.isUnused(base)) this.#remove(base);
    }
  }

  /** Encodes the section, which is empty while there is no base. */
  *write(writer: ByteWriter): Steps {
    for (const base of this.#bases.values()) {
      BASE.write(writer, base);
      yield;
    }
  }

  *read(bytes: Uint8Array): Steps {
    const reader = new ByteReader(bytes, "the bases of streams");
    while (!reader.isAtEnd) {
      this.#save(BASE.read(reader));
      yield;
    }
  }

  adopt(source: this): void {
    this.#bases = source.#bases;
    this.#bytes = source.#bytes;
  }

  #save({ logId, startOffset, state }: StreamBase): CommandResult {
    const base = { logId, startOffset, state };
    const replaced = this.#bases.get(base.logId);
    if (base.startOffset <= (replaced?.startOffset ?? 0)) return SUCCESS;
    const error = this.checkSpace(base);
    if (error) return { ok: false, reason: error.code, message: error.message };
    this.#bytes = this.#getBytesWith(base);
    this.#bases.set(base.logId, base);
    return SUCCESS;
  }

  #getBytesWith(base: StreamBase): number {
    const replaced = this.#bases.get(base.logId);
    return this.#bytes + getSize(base) - (replaced ? getSize(replaced) : 0);
  }

  #remove(base: StreamBase): void {
    this.#bases.delete(base.logId);
    this.#bytes -= getSize(base);
  }
}

const SUCCESS: CommandResult = { ok: true, response: EMPTY_BYTES };

function getSize({ state }: StreamBase): number {
  return Math.max(state.length, BASE_BYTES_MIN);
}
