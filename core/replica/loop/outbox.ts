/**
 * Messages on their way out: attaches the bytes that Raft's orders name, and
 * holds back what may leave only after a sync.
 */
import type { AppliedState } from "../../cluster/applied_state.ts";
import { crc32 } from "../../crc32.ts";
import type { LogIndex } from "../../ids.ts";
import type { Attachment } from "../../raft/codec.ts";
import type { Outgoing, StorageReport } from "../../raft/messages.ts";
import { isDamage } from "../errors.ts";
import type { ReplicaLogView } from "../stored/log_view.ts";
import type { ReplicaNetwork } from "../types.ts";

interface Held {
  readonly number: number;
  readonly messages: readonly Outgoing[];
}

export interface OutboxParts {
  readonly network: ReplicaNetwork;
  readonly view: ReplicaLogView;
  /** Returns the state to which followers are reset; undefined if none may be. */
  readonly snapshot: () => AppliedState | undefined;
  readonly storage: () => StorageReport;
}

export class Outbox {
  readonly #parts: OutboxParts;
  /** In the order of their numbers; to read. */
  held: readonly Held[] = [];
  #checked:
    | { readonly state: Uint8Array; readonly checksum: number }
    | undefined;

  constructor(parts: OutboxParts) {
    this.#parts = parts;
  }

  /** `release` sends them when Ready `number` is durable. */
  hold(number: number, messages: readonly Outgoing[]): void {
    this.held = [...this.held, { number, messages }];
  }

  release(durableNumber: number, term: number): void {
    const due = this.held.filter(({ number }) => number <= durableNumber);
    this.held = this.held.filter(({ number }) => number > durableNumber);
    for (const { messages } of due) {
      for (const message of messages) this.send(message, term);
    }
  }

  /**
   * `term` is the present one. An order of an earlier term is dropped: the log may have
   * been truncated since, also in the same turn, and have other entries in that place.
   */
  send(message: Outgoing, term: number): void {
    const { network, storage } = this.#parts;
    if (message.kind === "heartbeat" || message.kind === "heartbeat_response") {
      return network.send({ ...message, storage: storage() }, undefined);
    }
    const isOrder = message.kind === "append" || message.kind === "snapshot";
    if (isOrder && message.term !== term) return;
    const attachment = this.#attach(message);
    if (attachment === "gone") return;
    network.send(message, attachment);
  }

  #attach(message: Outgoing): Attachment | undefined | "gone" {
    if (message.kind === "append") {
      const { range } = message;
      if (range === undefined) return undefined;
      const isThere = range.from > this.#parts.view.start.index &&
        range.to <= this.#parts.view.lastIndex;
      if (!isThere) return "gone";
      return this.#entries(range);
    }
    if (message.kind !== "snapshot") return undefined;
    const snapshot = this.#parts.snapshot();
    if (message.start.index !== snapshot?.at.index) return "gone";
    const { sections } = snapshot;
    const end = message.position + message.chunkBytesMax;
    return {
      kind: "state",
      stateSizeBytes: sections.length,
      stateChecksum: this.#checksumOf(sections),
      chunk: sections.subarray(message.position, end),
    };
  }

  /** What turns out to be damaged is dropped, as what has no way to go is. */
  #entries(range: { from: LogIndex; to: LogIndex }): Attachment | "gone" {
    try {
      return { kind: "entries", raw: this.#parts.view.raw(range) };
    } catch (error) {
      if (!isDamage(error)) throw error;
      return "gone";
    }
  }

  /** Asked for every chunk of one state. */
  #checksumOf(state: Uint8Array): number {
    if (this.#checked?.state !== state) {
      this.#checked = { state, checksum: crc32(state) };
    }
    return this.#checked.checksum;
  }
}
