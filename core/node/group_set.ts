/**
 * Manages the Raft groups that have a replica on this node: opens and stops the
 * replicas, and routes peer messages to them by group ID. It does not know
 * which logs a group holds.
 */
import { assert } from "../assert.ts";
import { ProglogError } from "../errors.ts";
import { decodeMessage } from "../raft/codec.ts";
import type { NodeId } from "../raft/configuration.ts";
import { parseEntries } from "../replica/stored/entries.ts";
import {
  decodeRepairMessage,
  isRepairMessage,
} from "../replica/repair/messages.ts";
import type { Replica } from "../replica/replica.ts";

/**
 * The ID of group 0, the Raft group that every cluster has. Its configuration
 * defines the membership of the cluster.
 */
export const GROUP_ZERO = "0";

/** The callbacks of a `GroupSet`. */
export interface GroupSetOptions {
  /** Opens the replica of a group. */
  readonly open: (group: string) => Promise<Replica>;
  /**
   * Called when a message is dropped because its group is not on this node
   * ("other_group") or its type was added in a newer version of proglog
   * ("later_version").
   */
  readonly onUndeliverable: (
    from: NodeId,
    reason: "other_group" | "later_version",
  ) => void;
}

/** The replicas on this node, by group ID. */
export class GroupSet {
  readonly #options: GroupSetOptions;
  readonly #replicas = new Map<string, Replica>();

  constructor(options: GroupSetOptions) {
    this.#options = options;
  }

  /** Returns the replica of a group, if it is open. */
  get(group: string): Replica | undefined {
    return this.#replicas.get(group);
  }

  /** All open replicas. */
  get replicas(): Iterable<Replica> {
    return this.#replicas.values();
  }

  /** Opens the replica of a group, which must not be open already. */
  async open(group: string): Promise<Replica> {
    assert(!this.#replicas.has(group), `Group ${group} is already open`);
    const replica = await this.#options.open(group);
    this.#replicas.set(group, replica);
    return replica;
  }

  /**
   * Decodes a peer message and delivers it to its replica. Throws `corrupt` if
   * it is malformed or names a sender other than `from`.
   */
  receive(from: NodeId, bytes: Uint8Array): void {
    if (isRepairMessage(bytes)) {
      const message = decodeRepairMessage(bytes);
      this.#findRecipient(message, from)?.receiveRepair(message);
    } else {
      const message = decodeMessage(bytes, parseEntries);
      if (message === undefined) {
        return this.#options.onUndeliverable(from, "later_version");
      }
      this.#findRecipient(message, from)?.receive(message);
    }
  }

  /**
   * Notifies every replica that a peer is unreachable, or that its process has
   * ended.
   */
  reportPeerLost(id: NodeId, reason: "unreachable" | "ended"): void {
    for (const replica of this.replicas) replica.reportPeerLost(id, reason);
  }

  /** Stops all replicas. */
  async stop(): Promise<void> {
    for (const replica of this.replicas) await replica.stop();
  }

  #findRecipient(
    message: { readonly group: string; readonly from: NodeId },
    from: NodeId,
  ): Replica | undefined {
    if (message.from !== from) {
      throw new ProglogError(
        "corrupt",
        `Node ${from} sent a message that claims to be from ${message.from}`,
      );
    }
    const replica = this.get(message.group);
    if (replica === undefined) {
      this.#options.onUndeliverable(from, "other_group");
    }
    return replica;
  }
}
