/**
 * Sends Raft's outgoing messages. Attaches the entries or snapshot data that
 * they refer to, and holds back messages that must wait for a sync.
 *
 * Raft emits its work in numbered `Ready` batches. A held message is released
 * once the writes of its batch are durable.
 */
import { assert } from "../../assert.ts";
import type { AppliedState } from "../../cluster/applied_state.ts";
import type { LogIndex } from "../../ids.ts";
import type { Attachment } from "../../raft/codec.ts";
import type { NodeId } from "../../raft/configuration.ts";
import type { Outgoing, StorageReport } from "../../raft/messages.ts";
import { isDamageError } from "../errors.ts";
import type { ReplicaLogView } from "../stored/log_view.ts";
import type { ReplicaNetwork } from "../types.ts";

/**
 * Messages that are waiting for the `Ready` with this number to become durable.
 */
interface HeldMessages {
  readonly readyNumber: number;
  readonly messages: readonly Outgoing[];
}

/** The dependencies of `Outbox`. */
export interface OutboxParts {
  readonly network: ReplicaNetwork;
  readonly view: ReplicaLogView;
  /**
   * Returns the snapshot to send to a follower, or undefined if none may be
   * sent.
   */
  readonly getSnapshot: (to: NodeId) => AppliedState | undefined;
  /** The store of that snapshot, which has the CRC-32 of its sections. */
  readonly snapshots: { readonly checksum: number };
  /** Returns the storage report to attach to heartbeats and their responses. */
  readonly getStorageReport: () => StorageReport;
}

/** Completes outgoing Raft messages and passes them to the network. */
export class Outbox {
  readonly #parts: OutboxParts;
  /** The held messages, in order of `Ready` number. */
  #heldMessages: readonly HeldMessages[] = [];

  constructor(parts: OutboxParts) {
    this.#parts = parts;
  }

  /** Holds `messages` until the `Ready` with this number is durable. */
  hold(readyNumber: number, messages: readonly Outgoing[]): void {
    assert(
      readyNumber >= (this.#heldMessages.at(-1)?.readyNumber ?? 0),
      "Messages must be held in order of their Ready numbers",
    );
    this.#heldMessages = [...this.#heldMessages, { readyNumber, messages }];
  }

  /**
   * Sends the held messages of every `Ready` up to `durableNumber`. `term` is
   * the current term.
   */
  release(durableNumber: number, term: number): void {
    if (this.#heldMessages.length === 0) return;
    const releasable = this.#heldMessages.filter(({ readyNumber }) =>
      readyNumber <= durableNumber
    );
    this.#heldMessages = this.#heldMessages.filter(({ readyNumber }) =>
      readyNumber > durableNumber
    );
    for (const { messages } of releasable) {
      for (const message of messages) this.send(message, term);
    }
  }

  /**
   * Sends a message. An append or snapshot from before the current `term` is
   * dropped, because the log may have been truncated since, even in the same
   * iteration of the event loop, and may hold different entries at those
   * indexes.
   */
  send(message: Outgoing, term: number): void {
    const { network, getStorageReport } = this.#parts;
    if (message.kind === "heartbeat" || message.kind === "heartbeat_response") {
      return network.send(
        { ...message, storage: getStorageReport() },
        undefined,
      );
    }
    const hasPayload = message.kind === "append" || message.kind === "snapshot";
    if (hasPayload && message.term !== term) return;
    const attachment = this.#loadAttachment(message);
    if (attachment === "unavailable") return;
    network.send(message, attachment);
  }

  /**
   * Returns the entries or snapshot chunk that a message refers to, undefined
   * if it has no payload, or "unavailable" if the payload cannot be read.
   */
  #loadAttachment(message: Outgoing): Attachment | undefined | "unavailable" {
    if (message.kind === "append") {
      const { range } = message;
      if (range === undefined) return undefined;
      const isInLog = range.from > this.#parts.view.start.index &&
        range.to <= this.#parts.view.lastIndex;
      if (!isInLog) return "unavailable";
      return this.#readEntries(range);
    }
    if (message.kind !== "snapshot") return undefined;
    const snapshot = this.#parts.getSnapshot(message.to);
    if (message.start.index !== snapshot?.lastIncluded.index) {
      return "unavailable";
    }
    const { sections } = snapshot;
    const chunkEnd = message.position + message.chunkBytesMax;
    return {
      kind: "state",
      stateSizeBytes: sections.length,
      stateChecksum: this.#parts.snapshots.checksum,
      chunk: sections.subarray(message.position, chunkEnd),
    };
  }

  /**
   * Reads the entries to attach. If they are damaged, the message is dropped as
   * if the network had lost it.
   */
  #readEntries(
    range: { from: LogIndex; to: LogIndex },
  ): Attachment | "unavailable" {
    try {
      return { kind: "entries", raw: this.#parts.view.readRaw(range) };
    } catch (error) {
      if (!isDamageError(error)) throw error;
      return "unavailable";
    }
  }
}
