/**
 * Sends Raft's outgoing messages. Attaches the entries or snapshot data that
 * they refer to, and holds back messages that must wait for a sync.
 */
import { assert } from "../../assert.ts";
import type { AppliedState } from "../../cluster/applied_state.ts";
import { crc32 } from "../../crc32.ts";
import type { LogIndex } from "../../ids.ts";
import type { Attachment } from "../../raft/codec.ts";
import type { Outgoing, StorageReport } from "../../raft/messages.ts";
import { isDamage } from "../errors.ts";
import type { ReplicaLogView } from "../stored/log_view.ts";
import type { ReplicaNetwork } from "../types.ts";

/**
 * Messages that are waiting for the `Ready` with this number to become durable.
 */
interface HeldMessages {
  readonly number: number;
  readonly messages: readonly Outgoing[];
}

/** The dependencies of `Outbox`. */
export interface OutboxParts {
  readonly network: ReplicaNetwork;
  readonly view: ReplicaLogView;
  /**
   * Returns the snapshot to send to followers, or undefined if none may be
   * sent.
   */
  readonly snapshot: () => AppliedState | undefined;
  readonly storage: () => StorageReport;
}

/** Completes outgoing Raft messages and passes them to the network. */
export class Outbox {
  readonly #parts: OutboxParts;
  /** The held messages, in order of `Ready` number. */
  #held: readonly HeldMessages[] = [];
  #cachedChecksum:
    | { readonly state: Uint8Array; readonly checksum: number }
    | undefined;

  constructor(parts: OutboxParts) {
    this.#parts = parts;
  }

  /** Holds `messages` until the `Ready` with this number is durable. */
  hold(number: number, messages: readonly Outgoing[]): void {
    assert(
      number >= (this.#held.at(-1)?.number ?? 0),
      "Messages must be held in order of their Ready numbers",
    );
    this.#held = [...this.#held, { number, messages }];
  }

  /**
   * Sends the held messages of every `Ready` up to `durableNumber`. `term` is
   * the current term.
   */
  release(durableNumber: number, term: number): void {
    if (this.#held.length === 0) return;
    const due = this.#held.filter(({ number }) => number <= durableNumber);
    this.#held = this.#held.filter(({ number }) => number > durableNumber);
    for (const { messages } of due) {
      for (const message of messages) this.send(message, term);
    }
  }

  /**
   * Sends a message. An append or snapshot from before the current `term` is
   * dropped, because the log may have been truncated since, even in the same
   * turn, and may hold different entries at those indexes.
   */
  send(message: Outgoing, term: number): void {
    const { network, storage } = this.#parts;
    if (message.kind === "heartbeat" || message.kind === "heartbeat_response") {
      return network.send({ ...message, storage: storage() }, undefined);
    }
    const hasPayload = message.kind === "append" || message.kind === "snapshot";
    if (hasPayload && message.term !== term) return;
    const attachment = this.#attach(message);
    if (attachment === "gone") return;
    network.send(message, attachment);
  }

  #attach(message: Outgoing): Attachment | undefined | "gone" {
    if (message.kind === "append") {
      const { range } = message;
      if (range === undefined) return undefined;
      const isInLog = range.from > this.#parts.view.start.index &&
        range.to <= this.#parts.view.lastIndex;
      if (!isInLog) return "gone";
      return this.#entries(range);
    }
    if (message.kind !== "snapshot") return undefined;
    const snapshot = this.#parts.snapshot();
    if (message.start.index !== snapshot?.lastIncluded.index) return "gone";
    const { sections } = snapshot;
    const end = message.position + message.chunkBytesMax;
    return {
      kind: "state",
      stateSizeBytes: sections.length,
      stateChecksum: this.#checksum(sections),
      chunk: sections.subarray(message.position, end),
    };
  }

  /**
   * Reads the entries to attach. If they are damaged, the message is dropped as
   * if the network had lost it.
   */
  #entries(range: { from: LogIndex; to: LogIndex }): Attachment | "gone" {
    try {
      return { kind: "entries", raw: this.#parts.view.raw(range) };
    } catch (error) {
      if (!isDamage(error)) throw error;
      return "gone";
    }
  }

  /**
   * Returns the checksum of the snapshot data. It is cached because every chunk
   * carries it.
   */
  #checksum(state: Uint8Array): number {
    if (this.#cachedChecksum?.state !== state) {
      this.#cachedChecksum = { state, checksum: crc32(state) };
    }
    return this.#cachedChecksum.checksum;
  }
}
