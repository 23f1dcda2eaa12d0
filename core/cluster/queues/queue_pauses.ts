/**
 * The section of the replicated state that lists the paused work queues. A pause
 * belongs to the queue's cursor, so it survives a reset, which recreates the queue.
 * The layouts are permanent.
 */
import { EMPTY_BYTES } from "../../bytes/bytes.ts";
import {
  decode,
  encode,
  enumeration,
  listToEnd,
  struct,
  union,
  type ValueOf,
  variant,
} from "../../bytes/layout.ts";
import { isProglogError } from "../../errors.ts";
import type { LogId } from "../../ids.ts";
import { CURSOR_FIELDS, type CursorRef } from "../cursors/cursor_commands.ts";
import type {
  Command,
  CommandResult,
  ReplicatedState,
} from "../replicated_state.ts";
import { QUEUE_PAUSES } from "../section_tags.ts";

const TARGET_FIELDS = {
  ...CURSOR_FIELDS,
  /** "topic" selects the queues with this name in all partitions of the log's topic. */
  scope: enumeration(["log", "topic"]),
} as const;

const COMMAND = union({
  pause: variant(1, TARGET_FIELDS),
  resume: variant(2, TARGET_FIELDS),
});

const SECTION = listToEnd(struct(CURSOR_FIELDS));

/** A command that pauses or resumes queues. */
export type PauseCommand = ValueOf<typeof COMMAND>;

/** Encodes a command of this section. */
export function encodePauseCommand(command: PauseCommand): Command {
  return { section: QUEUE_PAUSES, bytes: encode(COMMAND, command) };
}

/** The other replicated state that `QueuePauses` reads. */
export interface QueuePausesParts {
  readonly hasQueue: (ref: CursorRef) => boolean;
  readonly hasCursor: (ref: CursorRef) => boolean;
  /** Returns all partitions of a log's topic, in order. */
  readonly listPartitions: (logId: LogId) => readonly LogId[];
}

/** The paused queues of a Raft group. */
export class QueuePauses implements ReplicatedState {
  readonly #parts: QueuePausesParts;
  readonly #paused = new Map<string, CursorRef>();

  constructor(parts: QueuePausesParts) {
    this.#parts = parts;
  }

  /** Reports whether a queue is paused. */
  has(ref: CursorRef): boolean {
    return this.#paused.size > 0 && this.#paused.has(toKey(ref));
  }

  /** Returns the existing queues that a command selects. */
  select({ logId, name, scope }: PauseCommand): CursorRef[] {
    const { listPartitions, hasQueue } = this.#parts;
    const logIds = scope === "topic" ? listPartitions(logId) : [logId];
    return logIds.map((logId) => ({ logId, name })).filter(hasQueue);
  }

  /** Executes a command. The response is empty. */
  execute(bytes: Uint8Array): CommandResult {
    try {
      const command = decode(COMMAND, bytes, "a pause command");
      for (const ref of this.select(command)) {
        if (command.kind === "pause") this.#add(ref);
        else this.#paused.delete(toKey(ref));
      }
      return { ok: true, response: EMPTY_BYTES };
    } catch (error) {
      if (!isProglogError(error)) throw error;
      return { ok: false, reason: error.code, message: error.message };
    }
  }

  /** Pauses a new queue if the queue of that name in partition 0 of its topic is paused. */
  inherit(ref: CursorRef): void {
    const [logId] = this.#parts.listPartitions(ref.logId);
    if (logId !== undefined && this.has({ ...ref, logId })) this.#add(ref);
  }

  /** Removes the pauses whose cursor was deleted. */
  removeOrphaned(): void {
    for (const [key, ref] of this.#paused) {
      if (!this.#parts.hasCursor(ref)) this.#paused.delete(key);
    }
  }

  /** Encodes the section, which is empty while no queue is paused. */
  encode(): Uint8Array {
    return encode(SECTION, [...this.#paused.values()]);
  }

  /** Replaces the section with the output of `encode`. Throws `corrupt` if it is malformed. */
  reset(bytes: Uint8Array): void {
    this.#paused.clear();
    for (const ref of decode(SECTION, bytes, "the paused queues")) {
      this.#add(ref);
    }
  }

  #add(ref: CursorRef): void {
    this.#paused.set(toKey(ref), ref);
  }
}

function toKey({ logId, name }: CursorRef): string {
  return `${logId} ${name}`;
}
