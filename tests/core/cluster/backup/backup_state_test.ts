/**
 * Tests the conversion of the replicated state for backups. The clients of older
 * versions are modeled here; tests/compat/backup_test.ts runs the real ones.
 */
import assert from "node:assert/strict";
import { concatBytes } from "../../../../core/bytes/bytes.ts";
import {
  completeUploadedState,
  decodeBackupState,
  encodeStateForClient,
  reduceToBackup,
} from "../../../../core/cluster/backup/backup_state.ts";
import { encodeGroupCommand } from "../../../../core/cluster/groups/consumer_group_codec.ts";
import {
  getLevelVersion,
  SUPPORTED_LEVEL,
} from "../../../../core/cluster/features/feature_levels.ts";
import { createRaiseLevelCommand } from "../../../../core/cluster/features/feature_state.ts";
import { encodeLogCommand } from "../../../../core/cluster/logs/log_commands.ts";
import { encodeQueueCommand } from "../../../../core/cluster/queues/queue_commands.ts";
import type { Command } from "../../../../core/cluster/replicated_state.ts";
import { encodeRestoreCommand } from "../../../../core/cluster/restore_state.ts";
import {
  joinSections,
  splitSections,
} from "../../../../core/cluster/section_codec.ts";
import { Sections } from "../../../../core/cluster/sections.ts";
import { encodeTopicCommand } from "../../../../core/cluster/topics/topic_commands.ts";
import { finishSteps } from "../../../../core/timing/steps.ts";
import { commandEntry } from "../../../support/committed_entry.ts";
import {
  CONSUMER_GROUPS,
  LOGS,
  QUEUES,
  RESTORE,
} from "../../../../core/cluster/section_tags.ts";

/** The state of a cluster at the highest level. */
class ClusterState {
  readonly sections = new Sections({});
  #index = 0;

  constructor() {
    this.apply(createRaiseLevelCommand(getLevelVersion(SUPPORTED_LEVEL)));
  }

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

  encodeFor(clientLevel: number): Uint8Array {
    const clusterLevel = this.sections.features.level;
    return finishSteps(encodeStateForClient(this.sections.encode(), {
      clusterLevel,
      clientLevel,
    }));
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
  const state = cluster.encodeFor(1);
  assert.deepEqual([...splitSections(state).keys()], [1, 2, 3, 4]);
  const sections = new Sections({});
  sections.reset(state);
  const { logs, cursors } = sections;
  const ids = new Set(names?.map((name) => logs.findId(name)) ?? logs.ids());
  logs.retainLogs((id) => ids.has(id));
  cursors.retainLogs((id) => ids.has(id));
  return sections.encode();
}

function summarize({ features, queues, topics, consumerGroups }: Sections) {
  return {
    level: features.level,
    reasons: [...queues.values()].map(({ failed }) => failed.get(0)?.reason),
    partitions: topics.find("orders")?.logIds.length,
    groups: ["audit", "billing"].filter((id) => consumerGroups.get(id)),
  };
}

const SELECTIONS = [
  [undefined, {
    level: 5,
    reasons: ["busy"],
    partitions: 2,
    groups: ["audit", "billing"],
  }],
  [["jobs"], {
    level: 3,
    reasons: ["busy"],
    partitions: undefined,
    groups: [],
  }],
  [["orders"], { level: 1, reasons: [], partitions: 1, groups: [] }],
  [["orders", "orders/1"], {
    level: 5,
    reasons: [],
    partitions: 2,
    groups: ["billing"],
  }],
  [["default"], {
    level: 5,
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

Deno.test("completeUploadedState() resumes wherever an earlier attempt stopped", () => {
  const upload = backUpAtLevel1(ClusterState.withAllSections());
  const missing = completeUploadedState(new Sections({}), upload);
  const installed = new Sections({});
  installed.reset(concatBytes([upload, missing]));
  assert.deepEqual(summarize(installed), { ...SELECTIONS[0][1], level: 2 });
  for (let length = 0; length <= missing.length; length++) {
    const sections = new Sections({});
    const partial = concatBytes([upload, missing.subarray(0, length)]);
    assert.deepEqual(
      completeUploadedState(sections, partial),
      missing.subarray(length),
    );
    assert.equal(sections.features.restoreRequirement.level, 5);
  }
});

Deno.test("encodeStateForClient() gives a client of level 5 its own sections and level", () => {
  const sections = new Sections({});
  sections.reset(ClusterState.withAllSections().encodeFor(5));
  assert.deepEqual(summarize(sections), SELECTIONS[0][1]);
  assert.equal(sections.restored.attachment.length, 0);
});

Deno.test("a client passes on the section of a future level, and a cluster refuses to drop it", () => {
  const { sections } = ClusterState.withAllSections();
  const future = joinSections([[200, Uint8Array.of(1)]]);
  const state = finishSteps(
    encodeStateForClient(concatBytes([sections.encode(), future]), {
      clusterLevel: SUPPORTED_LEVEL + 1,
      clientLevel: SUPPORTED_LEVEL,
    }),
  );
  const client = new Sections({});
  client.reset(state);
  reduceToBackup(client, () => true);
  const restoring = decodeBackupState(client.encode());
  assert.deepEqual(summarize(restoring), SELECTIONS[0][1]);
  const { attachment } = restoring.restored;
  assert.deepEqual(attachment.subarray(-future.length), future);
  assert.throws(
    () => completeUploadedState(new Sections({}), restoring.encode()),
    /unknown section 200/,
  );
});

Deno.test("encodeStateForClient() shows an older client a restore in progress", () => {
  const state = ClusterState.withAllSections().sections.encode();
  const target = new ClusterState();
  for (
    const command of [{ kind: "part", position: 0, bytes: state }, {
      kind: "begin",
      epochsBefore: 7,
    }] as const
  ) {
    target.apply({
      section: RESTORE,
      bytes: encodeRestoreCommand({ backup: "b", ...command }),
    });
  }
  const client = new Sections({});
  client.reset(target.encodeFor(1));
  const { isInProgress, backup, restoredEpochMax } = client.restored;
  assert.deepEqual([isInProgress, backup, restoredEpochMax], [true, "b", 7]);
});

Deno.test("reduceToBackup() lowers the level to what the contents need", () => {
  const cases: [string, ClusterState, number][] = [
    ["a deleted log", new ClusterState().createLog("a").deleteLog("a"), 1],
    ["a queue", new ClusterState().openQueue("default"), 2],
    [
      "a failed job",
      new ClusterState().openQueue("default").failJob("default"),
      3,
    ],
    [
      "a compacted log",
      new ClusterState().createLog("a", { "proglog.compact": "off" }),
      4,
    ],
    ["a topic", new ClusterState().createTopic("a"), 5],
    ["a long name", new ClusterState().createLog("a".repeat(201)), 7],
    [
      "a dead-letter log of 0.2.0",
      new ClusterState().createLog(`${"a".repeat(200)}.dead`),
      1,
    ],
    ["a group", new ClusterState().commit("g", "default"), 5],
  ];
  for (const [name, { sections }, level] of cases) {
    reduceToBackup(sections, () => true);
    assert.equal(sections.features.level, level, name);
  }
});
