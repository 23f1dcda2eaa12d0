/**
 * The section that stores the state of idle transactional IDs for which the layout of
 * the transactions section has no room. The layout is permanent:
 * ```
 * count varint | count x uncompacted ID whose `isExpired` is set | `CompactIds`
 * ```
 */
import { ByteReader, type ByteWriter } from "../../bytes/byte_codec.ts";
import { readList, writeList } from "../../bytes/byte_steps.ts";
import { collectInSteps, type Steps } from "../../timing/steps.ts";
import { STRING } from "../groups/consumer_group_codec.ts";
import type { CommandResult, TableSection } from "../replicated_state.ts";
import { CompactIds } from "./compact_ids.ts";
import type { IdTable } from "./id_table.ts";

/** The section of idle IDs. It must be read after the transactions section. */
export class IdleIdSection implements TableSection {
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

  *write(writer: ByteWriter): Steps {
    const { idle, compacted } = this.#getTable();
    const expired = yield* collectInSteps(
      idle,
      ({ id, isExpired }) => isExpired ? id : undefined,
    );
    if (expired.length === 0 && compacted.size === 0) return;
    yield* writeList(writer, STRING, expired);
    yield* compacted.write(writer);
  }

  *read(bytes: Uint8Array): Steps {
    const table = this.#getTable();
    const reader = new ByteReader(bytes, "the idle transactional IDs");
    yield* readList(reader, STRING, (id) => {
      const transaction = table.byId.get(id) ??
        reader.fail("an expired ID is unknown");
      transaction.isExpired = true;
    });
    table.compacted = yield* CompactIds.read(reader);
    reader.end();
  }

  /** Does nothing, because the transactions section owns the table. */
  adopt(): void {}
}
