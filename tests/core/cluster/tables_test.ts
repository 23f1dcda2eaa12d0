/** Tests the capacity that replicas enforce, at the real limits. */
import assert from "node:assert/strict";
import { decodeBackupState } from "../../../core/cluster/backup/backup_state.ts";
import { encodeGroupCommand } from "../../../core/cluster/groups/consumer_group_codec.ts";
import { encodeCursorCommand } from "../../../core/cluster/cursors/cursor_commands.ts";
import { encodeQueueCommand } from "../../../core/cluster/queues/queue_commands.ts";
import type { Command } from "../../../core/cluster/replicated_state.ts";
import { type CommandTable, fitsTable } from "../../../core/cluster/tables.ts";
import { encodeTopicCommand } from "../../../core/cluster/topics/topic_commands.ts";
import { DEFAULT_LOG_ID } from "../../../core/ids.ts";
import { committedEntry } from "../../support/committed_entry.ts";
import {
  CONSUMER_GROUPS,
  CURSORS,
  QUEUES,
} from "../../../core/cluster/section_tags.ts";
import { scale } from "../../support/scale.ts";
import { createSections } from "../../support/sections.ts";

const POSITION = { logId: DEFAULT_LOG_ID, offset: 0 };

const ROWS: readonly (readonly [
  table: CommandTable,
  limit: number,
  create: (entry: { name: string; createdBy: string }) => Command,
])[] = [
  [
    "logs",
    100_000,
    (entry) =>
      encodeTopicCommand({
        kind: "create",
        ...entry,
        partitionCount: 5_000,
        change: {},
        configs: new Map(),
      }),
  ],
  [
    "cursors",
    100_000,
    (entry) => ({
      section: CURSORS,
      bytes: encodeCursorCommand({ kind: "put", ...POSITION, ...entry }),
    }),
  ],
  [
    "queues",
    20_000,
    (entry) => ({
      section: QUEUES,
      bytes: encodeQueueCommand({ kind: "open", ...POSITION, ...entry }),
    }),
  ],
  ["groups", 50_000, ({ name, createdBy: owner }) => {
    const commits = Array.from({ length: 500 }, (_, n) => ({
      group: { id: `${name}-${n}`, cursorName: `${name}-${n}`, owner },
      offsets: [{ ...POSITION, metadata: "" }],
    }));
    return {
      section: CONSUMER_GROUPS,
      bytes: encodeGroupCommand({ kind: "commit", commits }),
    };
  }],
];

for (const [table, limit, create] of ROWS) {
  if (limit > scale({ small: 20_000, full: Infinity })) continue;
  Deno.test(`Sections holds a quarter more ${table} than their limit`, () => {
    const sections = createSections();
    const state = table === "groups"
      ? sections.consumerGroups
      : sections[table];
    let index = 0;
    for (let size = -1; size < state.size && size < 2 * limit;) {
      size = state.size;
      const command = create({
        name: `n${++index}`,
        createdBy: `s${index % 20}`,
      });
      sections.apply(committedEntry(index, { command }));
    }
    assert.equal(sections.getHoldings(table).total, 1.25 * limit);
    const backup = decodeBackupState(sections.encode());
    assert.equal(backup.getHoldings(table).total, 1.25 * limit);
  });
}

Deno.test("fitsTable() grants 20% of headroom to subjects that hold at most 5%", () => {
  assert.equal(fitsTable({ total: 1_000, held: 1_000 }, 1_000), true);
  assert.equal(fitsTable({ total: 1_001, held: 51 }, 1_000), false);
  assert.equal(fitsTable({ total: 1_200, held: 50 }, 1_000), true);
  assert.equal(fitsTable({ total: 1_201, held: 1 }, 1_000), false);
});
