/**
 * The section that stores the state of idle transactional IDs for which the layout of
 * the transactions section has no room. The layout is permanent:
 * ```
 * count varint | count x uncompacted ID whose `isExpired` is set | `CompactIds`
 * ```
 */
import { ByteReader } from "../../bytes/byte_codec.ts";
import { concatBytes } from "../../bytes/bytes.ts";
import { encode, list } from "../../bytes/layout.ts";
import { STRING } from "../consumer_group_codec.ts";
import type { CommandResult, ReplicatedState } from "../replicated_state.ts";
import { CompactIds } from "./compact_ids.ts";
import type { IdTable } from "./id_table.ts";

const EXPIRED_IDS = list(STRING);

/** The section of idle IDs. It must be reset after the transactions section. */
export class IdleIdSection implements ReplicatedState {
  readonly #getTable: () => IdTable;

  constructor(getTable: () => IdTable) {
    this.#getTable = getTable;
  }

  /** Rejects the command. The commands of the transactions section change this one. */
  execute(): CommandResult {
    const message =
      "Cannot execute the command: the idle transactional IDs have no commands";
    return { ok: false, reason: "invalid_argument", message };
  }

  encode(): Uint8Array {
    const { idle, compacted } = this.#getTable();
    const expired = [...idle].filter(({ isExpired }) => isExpired).map((
      { id },
    ) => id);
    if (expired.length === 0 && compacted.size === 0) return new Uint8Array(0);
    return concatBytes([encode(EXPIRED_IDS, expired), ...compacted.encode()]);
  }

  reset(bytes: Uint8Array): void {
    if (bytes.length === 0) return;
    const table = this.#getTable();
    const reader = new ByteReader(bytes, "the idle transactional IDs");
    for (const id of EXPIRED_IDS.read(reader)) {
      const transaction = table.byId.get(id) ??
        reader.fail("an expired ID is unknown");
      transaction.isExpired = true;
    }
    table.compacted = CompactIds.read(reader);
    reader.end();
  }
}
