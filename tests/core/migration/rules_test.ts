/**
 * Tests each frozen rule on both sides of its level. The levels are written here,
 * independently of core/migration/rules.ts.
 */
import assert from "node:assert/strict";
import { encodeAtomicCommand } from "../../../core/cluster/atomic_writes/commands.ts";
import { SUPPORTED_LEVEL } from "../../../core/cluster/features/feature_levels.ts";
import { encodeGroupCommand } from "../../../core/cluster/groups/consumer_group_codec.ts";
import { producerKey } from "../../../core/cluster/producers/producer_key.ts";
import { encodeQueueCommand } from "../../../core/cluster/queues/queue_commands.ts";
import { encodeRestoreCommand } from "../../../core/cluster/restore_state.ts";
import { toSectionBytes } from "../../../core/cluster/section_codec.ts";
import * as tags from "../../../core/cluster/section_tags.ts";
import { Sections } from "../../../core/cluster/sections.ts";
import { encodeStorageCommand } from "../../../core/cluster/storage/storage_state.ts";
import { LOG_LABELS_MAX } from "../../../core/limits.ts";
import {
  CURRENT_RULES,
  type Rules,
  rulesAt,
} from "../../../core/migration/rules.ts";
import { LossCorrector } from "../../../core/replica/stored/loss_corrector.ts";
import { DAY_MS } from "../../../core/timing/time.ts";
import { TimeSlicer } from "../../../core/timing/time_slicer.ts";
import { commandEntry, committedEntry } from "../../support/committed_entry.ts";
import { createSectionsAt } from "../../support/sections.ts";
import { VirtualTime } from "../../support/virtual_time.ts";
import { StateMachine } from "../cluster/transactions/state_machine.ts";

/** A rule's level, and a scenario that reports whether the rule holds in a state. */
type Case = readonly [
  level: number,
  holds: (state: StateMachine) => boolean | Promise<boolean>,
];

const CASES: Readonly<Record<keyof Rules, Case>> = {
  checksCommands: [4, (state) => {
    assert.ok(setLabel(state, "proglog.compact", "on"));
    return !openQueue(state, "q");
  }],
  marksRestores: [4, ({ sections: { features } }) => {
    const sections = createSectionsAt(features.level);
    const commands = [
      { kind: "part", position: 0, bytes: new Sections({}).encode() },
      { kind: "begin", epochsBefore: 0 },
    ];
    for (const [n, command] of commands.entries()) {
      const bytes = encodeRestoreCommand({ backup: "b", ...command });
      assert.ok(
        sections.apply(commandEntry(n + 1, { section: tags.RESTORE, bytes }))
          .ok,
      );
    }
    return toSectionBytes(sections.storage).length > 0;
  }],
  recordsDeletions: [5, (state) => {
    assert.ok(state.changeLog({ kind: "delete", id: 2 }).ok);
    return state.sections.topics.lastDeletionMs > 0;
  }],
  hasTableHeadroom: [7, (state) => fitsAnotherQueue(state, 1_000)],
  allowsAllNames: [7, (state) =>
    state.changeLog({
      kind: "create",
      name: "a.dead",
      createdBy: "",
      change: { labels: new Map([["proglog.compact", "on"]]) },
    }).ok],
  allowsQueuesWithGaps: [9, (state) => {
    assert.ok(setLabel(state, "proglog.compact", "off"));
    return openQueue(state, "q");
  }],
  mayHaveTransactions: [
    9,
    async (state) => (await loseCommand(state)).needsFence,
  ],
  exemptsClusterLabels: [10, (state) => {
    for (let n = 0; n < LOG_LABELS_MAX; n++) {
      assert.ok(setLabel(state, `l${n}`, "x"));
    }
    return setLabel(state, "proglog.recovery-fence", "requested");
  }],
  keepsProducerFences: [10, ({ sections: { features: { level } } }) => {
    const producerLimits = { countMax: 1, requestsMax: 9, ageMaxMs: DAY_MS };
    const state = new StateMachine({ level, producerLimits });
    for (const producerId of [1n, 2n]) state.append([{ producerId, epoch: 3 }]);
    return state.sections.producers.find(producerKey(1, 1n))?.epoch === 3;
  }],
  discardsLargeResults: [10, (state) => {
    const toKey = (n: number) => ({
      producerId: BigInt(n),
      sequence: 1,
      checksum: 0,
    });
    const error = new Uint8Array(1_000_000);
    for (let n = 1; n <= 10; n++) {
      const bytes = encodeAtomicCommand({ kind: "reject", ...toKey(n), error });
      state.apply({ section: tags.ATOMIC_WRITES, bytes });
    }
    assert.ok(state.sections.atomicWrites.findResult(toKey(3)));
    return state.sections.atomicWrites.findResult(toKey(2)) !== undefined;
  }],
  compactsTransactionalIds: [11, (state) => {
    state.add(state.init("t"));
    const { openedIndex } = state.transactions.get("t");
    state.run({ kind: "expire", id: "t", openedIndex, cause: "timeout" });
    return state.transactions.get("t").isExpired;
  }],
  finishesProducers: [11, (state) => {
    const producer = state.init("t");
    state.add(producer);
    state.append([producer]);
    assert.equal(state.end(producer, "committed"), "done");
    return toSectionBytes(state.sections.producers.finished).length > 0;
  }],
  mayHaveAccess: [
    12,
    async (state) => (await loseCommand(state)).warnings.length > 0,
  ],
  allowsManyQueues: [14, (state) => fitsAnotherQueue(state, 1_250)],
  hasJobStores: [15, (state) => {
    state.append([{ producerId: 1n, epoch: 0 }]);
    assert.ok(openQueue(state, "q", 1));
    return state.sections.queues.get({ logId: 1, name: "q" }).store
      .startOffset === 1;
  }],
  importsByOffset: [15, (state) => {
    writeOffset(state, "commit", 1);
    writeOffset(state, "import", 2);
    return state.sections.cursors.get({ logId: 2, name: "g" }) !== undefined;
  }],
  tracksCopyPositions: [15, (state) => {
    assert.ok(setLabel(state, "copy.kafka", "source 0"));
    const { logs } = state.sections;
    logs.apply(committedEntry(9, { logId: 1, recordCount: 2, imported: {} }));
    return logs.settings(1).labels.get("copy.kafka") === "source 2";
  }],
  rebasesClockAtElections: [15, ({ sections }) => {
    const { clockMs } = sections.producers;
    sections.apply(committedEntry(60));
    return sections.producers.clockMs === clockMs;
  }],
  compensatesGroupClock: [15, (state) => {
    const backward = [{ sizeMs: 3 * DAY_MS, elapsedMs: 0 }];
    state.apply(
      encodeStorageCommand({
        kind: "clock",
        state: { wallMs: 1, forward: [], backward },
      }),
    );
    writeOffset(state, "commit", 1);
    return state.sections.consumerGroups.get("g").activeMs > 3 * DAY_MS;
  }],
  listsResultPartitions: [
    16,
    ({ sections: { atomicWrites } }) =>
      atomicWrites.listPartitions({ appends: [{ position: 0, logId: 1 }] }) !==
      undefined,
  ],
};

for (const [rule, [level, holds]] of Object.entries(CASES)) {
  Deno.test(`Sections follows the rule ${rule} from level ${level} on`, async () => {
    assert.equal(await holds(new StateMachine({ level: level - 1 })), false);
    assert.equal(await holds(new StateMachine({ level })), true);
    assert.equal(await holds(new StateMachine()), true);
  });
}

Deno.test("rulesAt() returns a frozen table in which each rule holds from its level on", () => {
  for (let level = 1; level <= SUPPORTED_LEVEL; level++) {
    const expected = Object.entries(CASES).map((
      [rule, [first]],
    ) => [rule, level >= first]);
    assert.deepEqual(rulesAt(level), Object.fromEntries(expected));
    assert.ok(Object.isFrozen(rulesAt(level)));
  }
  assert.equal(rulesAt(SUPPORTED_LEVEL), CURRENT_RULES);
});

Deno.test("ProducerTable evicts a producer for too many requests only below level 10", () => {
  for (const level of [9, 10]) {
    const producerLimits = { countMax: 5, requestsMax: 10, ageMaxMs: DAY_MS };
    const state = new StateMachine({ level, producerLimits });
    for (let n = 0; n < 11; n++) {
      state.append([{ producerId: BigInt(n >> 2), epoch: 0 }]);
    }
    const oldest = state.sections.producers.find(producerKey(1, 0n));
    assert.equal(oldest !== undefined, level === 10);
  }
});

Deno.test("FeatureState infers level 2 from a queue command or from its label", () => {
  const uses: [(state: StateMachine) => boolean, number][] = [
    [(state) => openQueue(state, "q"), 2],
    [(state) => setLabel(state, "proglog.feature-level", "2"), 2],
    [(state) => setLabel(state, "proglog.feature-level", "new:15"), 1],
  ];
  for (const [use, level] of uses) {
    const state = new StateMachine({ level: 1 });
    assert.ok(use(state));
    state.reload();
    assert.equal(state.sections.features.level, level);
  }
});

/** Sets a label of the default log, and reports whether that succeeded. */
function setLabel(state: StateMachine, key: string, value: string): boolean {
  const change = { labels: new Map([[key, value]]) };
  return state.changeLog({ kind: "alter", id: 1, change }).ok;
}

/** Opens a queue on the default log, and reports whether that succeeded. */
function openQueue(state: StateMachine, name: string, offset = 0): boolean {
  const bytes = encodeQueueCommand({
    kind: "open",
    logId: 1,
    name,
    offset,
    createdBy: "",
  });
  return state.apply({ section: tags.QUEUES, bytes }).ok;
}

function fitsAnotherQueue(state: StateMachine, count: number): boolean {
  for (let n = 0; n < count; n++) assert.ok(openQueue(state, `q${n}`));
  return openQueue(state, "another");
}

/** Writes an offset of the group "g". */
function writeOffset(
  state: StateMachine,
  kind: "commit" | "import",
  logId: number,
): void {
  const group = { id: "g", cursorName: "g", owner: "" };
  const commits = [{ group, offsets: [{ logId, offset: 0, metadata: "" }] }];
  const bytes = encodeGroupCommand({ kind, commits });
  assert.ok(state.apply({ section: tags.CONSUMER_GROUPS, bytes }).ok);
}

/** Corrects a state for the loss of a command that no node has applied. */
async function loseCommand(
  { sections, index }: StateMachine,
): Promise<LossCorrector> {
  const base = sections.createEmpty();
  base.reset(sections.encode());
  sections.suspend();
  const time = new VirtualTime();
  const lost = committedEntry(index + 1);
  const corrector = new LossCorrector({
    log: { findEndOffsets: () => new Map() },
    slicer: new TimeSlicer({ clock: time, scheduler: time }),
    sections,
    pendingEntries: { applied: lost },
  }, lost.index);
  corrector.onDamage(base, { firstIndex: lost.index, lastIndex: lost.index });
  await corrector.correct({ sections: base, lastReplayed: lost });
  return corrector;
}
