/**
 * Tests the reading of backups with an attachment. The agents and clients that wrote
 * them are modeled here, and tests/formats has their real files.
 */
import assert from "node:assert/strict";
import { concatBytes } from "../../../core/bytes/bytes.ts";
import {
  decodeBackupState,
} from "../../../core/cluster/backup/backup_state.ts";
import { encodeGroupCommand } from "../../../core/cluster/groups/consumer_group_codec.ts";
import { encodeLogCommand } from "../../../core/cluster/logs/log_commands.ts";
import { encodeQueueCommand } from "../../../core/cluster/queues/queue_commands.ts";
import type { Command } from "../../../core/cluster/replicated_state.ts";
import {
  joinSections,
  splitSections,
} from "../../../core/cluster/section_codec.ts";
import { Sections } from "../../../core/cluster/sections.ts";
import { encodeTopicCommand } from "../../../core/cluster/topics/topic_commands.ts";
import { commandEntry } from "../../support/committed_entry.ts";
import {
  CONSUMER_GROUPS,
  FEATURE_LEVEL,
  LOGS,
  PRODUCERS,
  QUEUES,
  RESTORE,
} from "../../../core/cluster/section_tags.ts";
import { GRANTS_ONLY } from "../../../core/cluster/access/types.ts";
import { createSectionsAt } from "../../support/sections.ts";
import { put, user } from "../cluster/access/entries.ts";

/** The state of a cluster at level 15. */
class ClusterState {
  readonly sections = createSectionsAt(15);
  #index = 0;

  /** Returns a state with a log for each feature that adds a section. */
  static withAllSections(): ClusterState {
    return new ClusterState().createLog("jobs").openQueue("jobs").failJob(
      "jobs",
    )
      .createTopic("orders").commit("billing", "orders/1").commit(
        "audit",
        "default",
      );
  }

  apply(command: Command): this {
    const result = this.sections.apply(commandEntry(++this.#index, command));
    assert.ok(result?.ok, JSON.stringify(result));
    return this;
  }

  createLog(name: string, labels: Record<string, string> = {}): this {
    const change = { labels: new Map(Object.entries(labels)) };
    const bytes = encodeLogCommand({
      kind: "create",
      name,
      createdBy: "",
      change,
    });
    return this.apply({ section: LOGS, bytes });
  }

  deleteLog(name: string): this {
    const bytes = encodeLogCommand({ kind: "delete", id: this.#id(name) });
    return this.apply({ section: LOGS, bytes });
  }

  openQueue(log: string): this {
    const queue = {
      logId: this.#id(log),
      name: "workers",
      offset: 0,
      createdBy: "",
    };
    return this.apply({
      section: QUEUES,
      bytes: encodeQueueCommand({ kind: "open", ...queue }),
    });
  }

  failJob(log: string): this {
    const { logId, name, epoch } = this.sections.queues.listByLog(
      this.#id(log),
    )[0]!;
    const outcomes = [{
      kind: "retry",
      offset: 0,
      attempts: 1,
      dueMs: 5,
      reason: "busy",
    }] as const;
    const bytes = encodeQueueCommand({
      kind: "settle",
      logId,
      name,
      epoch,
      outcomes,
    });
    return this.apply({ section: QUEUES, bytes });
  }

  createTopic(name: string): this {
    const defaults = { createdBy: "", change: {}, configs: new Map() };
    return this.apply(
      encodeTopicCommand({
        kind: "create",
        name,
        partitionCount: 2,
        ...defaults,
      }),
    );
  }

  commit(id: string, log: string): this {
    const group = { id, cursorName: `kafka/${id}`, owner: "" };
    const offsets = [{ logId: this.#id(log), offset: 0, metadata: "note" }];
    const bytes = encodeGroupCommand({
      kind: "commit",
      commits: [{ group, offsets }],
    });
    return this.apply({ section: CONSUMER_GROUPS, bytes });
  }

  /** Returns what an agent sent to a client that knew the sections up to `lastTag`. */
  encodeFor(
    { level, lastTag }: { level: number; lastTag: number },
  ): Uint8Array {
    const sections = splitSections(this.sections.encode());
    sections.delete(FEATURE_LEVEL);
    const attached = [...sections].filter(([tag]) =>
      tag !== PRODUCERS && tag !== RESTORE
    );
    // The phase "ended", an empty backup ID and the epoch 0 precede the attachment.
    const restore = concatBytes([
      Uint8Array.of(3, 0, 0, level),
      joinSections(attached),
    ]);
    return joinSections(
      [...sections.set(RESTORE, restore)].filter(([tag]) => tag <= lastTag),
    );
  }

  #id(name: string) {
    return this.sections.logs.findId(name)!;
  }
}

/** Returns the state that a client of 0.1.0 writes to a backup of some logs. */
function backUpAtLevel1(
  cluster: ClusterState,
  names?: readonly string[],
): Uint8Array {
  const state = cluster.encodeFor({ level: 1, lastTag: 4 });
  assert.deepEqual([...splitSections(state).keys()], [1, 2, 3, 4]);
  const sections = new Sections({});
  sections.reset(state);
  const { logs, cursors } = sections;
  const ids = new Set(names?.map((name) => logs.findId(name)) ?? logs.ids());
  logs.retainLogs((id) => ids.has(id));
  cursors.retainLogs((id) => ids.has(id));
  return sections.encode();
}

function summarize({ queues, topics, consumerGroups }: Sections) {
  return {
    reasons: [...queues.values()].map(({ failed }) => failed.get(0)?.reason),
    partitions: topics.find("orders")?.logIds.length,
    groups: ["audit", "billing"].filter((id) => consumerGroups.get(id)),
  };
}

const SELECTIONS = [
  [undefined, {
    reasons: ["busy"],
    partitions: 2,
    groups: ["audit", "billing"],
  }],
  [["jobs"], {
    reasons: ["busy"],
    partitions: undefined,
    groups: [],
  }],
  [["orders"], { reasons: [], partitions: 1, groups: [] }],
  [["orders", "orders/1"], {
    reasons: [],
    partitions: 2,
    groups: ["billing"],
  }],
  [["default"], {
    reasons: [],
    partitions: undefined,
    groups: ["audit"],
  }],
] as const;

for (const [names, expected] of SELECTIONS) {
  Deno.test(`decodeBackupState() recovers the later sections of ${names ?? "all logs"} from the backup of an older client`, () => {
    const sections = decodeBackupState(
      backUpAtLevel1(ClusterState.withAllSections(), names),
    );
    assert.deepEqual(summarize(sections), expected);
    assert.equal(sections.restored.attachment.length, 0);
  });
}

const CLIENTS = [
  { level: 5, lastTag: 9, hasSetting: false },
  { level: 9, lastTag: 11, hasSetting: false },
  { level: 11, lastTag: 21, hasSetting: true },
  // This client knows the access section, but not its setting.
  { level: 13, lastTag: 21, hasSetting: true },
  { level: 13, lastTag: 23, hasSetting: false },
  { level: 14, lastTag: 24, hasSetting: true },
];

Deno.test("decodeBackupState() keeps the access, whichever sections the client knew", () => {
  for (const { hasSetting, ...client } of CLIENTS) {
    const cluster = ClusterState.withAllSections();
    cluster.sections.access.change(
      put(user("a"), ...hasSetting ? [GRANTS_ONLY] : []),
    );
    const sections = decodeBackupState(cluster.encodeFor(client));
    assert.deepEqual(summarize(sections), SELECTIONS[0][1]);
    assert.ok(sections.access.findUser("a"), `level ${client.level}`);
    assert.equal(sections.access.isGrantsOnly, hasSetting);
  }
});

Deno.test("decodeBackupState() rejects an attachment that no agent has written", () => {
  const state = new ClusterState().encodeFor({ level: 99, lastTag: 4 });
  assert.throws(() => decodeBackupState(state), { code: "corrupt" });
});

Deno.test("decodeBackupState() keeps the level of a backup without an attachment", () => {
  const { sections } = ClusterState.withAllSections();
  sections.retainLogs(() => true);
  const decoded = decodeBackupState(sections.encode());
  assert.equal(decoded.features.level, 15);
  assert.deepEqual(decoded.encode(), sections.encode());
});
