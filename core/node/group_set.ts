/**
 * The Raft groups of which this node has a replica: opens and closes replicas,
 * and gives each the messages that name its group. What a group holds, a log or
 * many, is not known here.
 */
import { assert } from "../assert.ts";
import { ProglogError } from "../errors.ts";
import { decodeMessage } from "../raft/codec.ts";
import type { NodeId } from "../raft/configuration.ts";
import { parseEntries } from "../replica/stored/entries.ts";
import {
  decodeEntryMessage,
  isEntryMessage,
} from "../replica/repair/entry_messages.ts";
import type { Replica } from "../replica/replica.ts";

/** There in every cluster; its members are those of the cluster. */
export const GROUP_ZERO = "0";

export interface GroupSetOptions {
  readonly open: (group: string) => Promise<Replica>;
  /** A peer means a group that is not here, or says what only a later version knows. */
  readonly onUnknown: (
    from: NodeId,
    what: "other_group" | "later_version",
  ) => void;
}

export class GroupSet {
  readonly #options: GroupSetOptions;
  readonly #replicas = new Map<string, Replica>();

  constructor(options: GroupSetOptions) {
    this.#options = options;
  }

  get(group: string): Replica | undefined {
    return this.#replicas.get(group);
  }

  get all(): Iterable<Replica> {
    return this.#replicas.values();
  }

  async open(group: string): Promise<Replica> {
    assert(!this.#replicas.has(group), `Group ${group} is open`);
    const replica = await this.#options.open(group);
    this.#replicas.set(group, replica);
    return replica;
  }

  /** Throws `corrupt` for bytes that are no message, or of another sender. */
  receive(from: NodeId, bytes: Uint8Array): void {
    if (isEntryMessage(bytes)) {
      const message = decodeEntryMessage(bytes);
      this.#addressee(message, from)?.receiveRepair(message);
    } else {
      const message = decodeMessage(bytes, parseEntries);
      if (message === undefined) {
        return this.#options.onUnknown(from, "later_version");
      }
      this.#addressee(message, from)?.receive(message);
    }
  }

  /** The link to a peer broke, or dropped what was for it. */
  lost(id: NodeId, how: "unreachable" | "ended"): void {
    for (const replica of this.all) replica.lost(id, how);
  }

  async stop(): Promise<void> {
    for (const replica of this.all) await replica.stop();
  }

  #addressee(
    message: { readonly group: string; readonly from: NodeId },
    from: NodeId,
  ): Replica | undefined {
    if (message.from !== from) {
      throw new ProglogError(
        "corrupt",
        `Node ${from} sent a message in the name of ${message.from}`,
      );
    }
    const replica = this.get(message.group);
    if (replica === undefined) this.#options.onUnknown(from, "other_group");
    return replica;
  }
}
