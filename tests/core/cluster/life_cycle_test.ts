/**
 * Runs the five events of the life cycle for every section. Each outcome must match
 * both the section's sample and its declaration.
 */
import assert from "node:assert/strict";
import { encodeLogCommand } from "../../../core/cluster/logs/log_commands.ts";
import { toSectionBytes } from "../../../core/cluster/section_codec.ts";
import { SECTIONS } from "../../../core/cluster/section_table.ts";
import * as tags from "../../../core/cluster/section_tags.ts";
import { Sections } from "../../../core/cluster/sections.ts";
import { encodeTopicCommand } from "../../../core/cluster/topics/topic_commands.ts";
import { DEFAULT_LOG_ID } from "../../../core/ids.ts";
import { LossCorrector } from "../../../core/replica/stored/loss_corrector.ts";
import { TimeSlicer } from "../../../core/timing/time_slicer.ts";
import { commandEntry } from "../../support/committed_entry.ts";
import { VirtualTime } from "../../support/virtual_time.ts";
import {
  GONE,
  History,
  KEPT,
  LATE,
  OPTIONS,
  restore,
  SAMPLES,
  writeTransaction,
} from "./section_samples.ts";

const DELETIONS = [
  { section: tags.LOGS, bytes: encodeLogCommand({ kind: "delete", id: GONE }) },
  encodeTopicCommand({ kind: "delete", logIds: [GONE] }),
];

/** Returns a history that has added the rows of `KEPT` and `GONE`. */
function populate(tag: number): History {
  const sample = SAMPLES[tag];
  const history = new History();
  if (!sample.needsUnusedCluster) history.createLogs();
  for (const id of [KEPT, GONE]) {
    assert.ok(!sample.has(history.sections, id));
    sample.add(history, id);
    assert.ok(sample.has(history.sections, id));
  }
  assert.ok(toSectionBytes(history.sections.get(tag)!).length > 0);
  return history;
}

/** Returns a copy of a state, as a snapshot would transfer it. */
function copy(sections: Sections): Sections {
  const copied = new Sections(OPTIONS);
  copied.reset(sections.encode());
  return copied;
}

/** Replays the intact entries after a loss through `LossCorrector`. */
async function correct(
  base: Sections,
  history: History,
  lost: { from: number; to: number },
) {
  const time = new VirtualTime();
  const lastReplayed = history.entries.at(-1)!;
  const corrector = new LossCorrector({
    log: {
      findEndOffsets: () =>
        new Map([[LATE, history.sections.logs.nextOffset(LATE)]]),
    },
    slicer: new TimeSlicer({ clock: time, scheduler: time }),
    sections: copy(history.sections),
    pendingEntries: { applied: lastReplayed },
  }, lost.from);
  corrector.onDamage(base, { firstIndex: lost.from, lastIndex: lost.to });
  for (const entry of history.entries.slice(lost.to)) {
    corrector.beforeEntry(base, entry);
    base.apply(entry);
  }
  await corrector.correct({ sections: base, lastReplayed });
}

Deno.test("SECTIONS declares every tag, and each section has a sample", () => {
  const sort = (values) => values.map(Number).sort((a, b) => a - b);
  const declared = sort(SECTIONS.map(({ tag }) => tag));
  assert.deepEqual(declared, sort(Object.values(tags)));
  assert.deepEqual(declared, sort(Object.keys(SAMPLES)));
});

Deno.test("SECTIONS delegates an event only to a section that handles it", () => {
  for (const definition of SECTIONS) {
    for (const event of ["deletion", "backup", "loss"]) {
      const { handledBy } = definition[event];
      if (handledBy === undefined) continue;
      const decision = SECTIONS.find(({ tag }) => tag === handledBy)![event];
      const isPassive = ["unaffected", "tolerated", "handledBy"].some((key) =>
        key in decision
      );
      assert.ok(!isPassive, `${event} of section ${definition.tag}`);
    }
  }
});

for (const definition of SECTIONS) {
  const { tag } = definition;
  const [name] = Object.entries(tags).find(([, value]) => value === tag)!;
  const sample = SAMPLES[tag];
  const encode = (sections: Sections) => toSectionBytes(sections.get(tag)!);

  Deno.test(`Section ${name} follows its declaration when a log is deleted`, () => {
    for (const command of DELETIONS) {
      const history = populate(tag);
      history.createLogs();
      const before = encode(history.sections);
      history.execute(command);
      const sections = copy(history.sections);
      assert.ok(sample.has(sections, KEPT));
      assert.equal(sample.has(sections, GONE), sample.survivesDeletion);
      // The command itself changes the logs.
      if (tag === tags.LOGS) continue;
      const isUnaffected = "unaffected" in definition.deletion;
      assert.equal(isUnaffected, sample.survivesDeletion);
      // The clock of the producer table advances with every entry.
      if (isUnaffected && tag !== tags.PRODUCERS) {
        assert.deepEqual(encode(sections), before);
      }
    }
  });

  Deno.test(`Section ${name} follows its declaration in a partial backup`, () => {
    const history = populate(tag);
    history.createLogs();
    const before = encode(history.sections);
    history.sections.retainLogs((id) => id !== GONE);
    const sections = copy(history.sections);
    assert.equal(sample.has(sections, KEPT), sample.backedUp !== "none");
    assert.equal(sample.has(sections, GONE), sample.backedUp === "all");
    if ("unaffected" in definition.backup) {
      assert.deepEqual(encode(sections), before);
    }
  });

  Deno.test(`Section ${name} follows its declaration in a restore`, () => {
    const bytes = populate(tag).sections.encode();
    const target = new History();
    const { isReplaced } = definition.restore;
    assert.equal(
      typeof isReplaced === "function"
        ? isReplaced(target.sections)
        : isReplaced,
      sample.isRestored,
    );
    restore(target, { kind: "part", backup: "b", position: 0, bytes });
    restore(target, { kind: "begin", backup: "b", epochsBefore: 100 });
    assert.equal(sample.has(copy(target.sections), KEPT), sample.isRestored);
  });

  Deno.test(`Section ${name} follows its declaration after damage`, () => {
    const history = populate(tag);
    const sections = copy(history.sections);
    const [before, start] = [encode(sections), history.entries.length];
    sample.add(history, LATE);
    history.createLogs();
    history.append(KEPT, BigInt(KEPT), 2);
    history.execute(DELETIONS[0]);
    sections.suspend();
    for (const entry of history.entries.slice(start)) sections.apply(entry);
    assert.equal(sample.has(sections, LATE), sample.isAddedAfterDamage);
    if ("frozen" in definition.damage) {
      assert.deepEqual(encode(sections), before);
    } else {
      assert.notDeepEqual(encode(sections), before);
      assert.equal(sample.has(sections, GONE), sample.survivesDeletion);
    }
  });

  Deno.test(`Section ${name} follows its declaration when entries are lost`, async () => {
    const history = populate(tag);
    if (sample.lose) sample.add(history, LATE);
    const [corrected, uncorrected] = [
      copy(history.sections),
      copy(history.sections),
    ];
    const from = history.entries.length + 1;
    (sample.lose ?? sample.add)(history, LATE);
    const to = history.entries.length;
    sample.use?.(history, LATE);
    for (const entry of history.entries.slice(to)) uncorrected.apply(entry);
    await correct(corrected, history, { from, to });
    const expected = sample.has(history.sections, LATE);
    assert.notEqual(sample.has(uncorrected, LATE), expected);
    assert.equal(sample.has(corrected, LATE) === expected, sample.isCorrected);
    assert.equal("tolerated" in definition.loss, !sample.isCorrected);
    assert.ok(sample.has(corrected, KEPT));
  });
}

Deno.test("Sections.apply() runs no deletion hook for a log that still exists", () => {
  const history = populate(tags.CURSORS);
  SAMPLES[tags.CURSORS].add(history, DEFAULT_LOG_ID);
  const commands = [
    { kind: "delete", id: DEFAULT_LOG_ID },
    { kind: "rename", id: KEPT, name: "renamed" },
  ];
  for (const bytes of commands.map(encodeLogCommand)) {
    history.sections.apply(commandEntry(100, { section: tags.LOGS, bytes }));
  }
  assert.equal(history.sections.cursors.size, 3);
});

Deno.test("Sections.retainLogs() drops the histories of the producers that it aborts", () => {
  const history = new History();
  history.createLogs();
  writeTransaction(history, KEPT);
  history.sections.retainLogs(() => true);
  assert.equal(toSectionBytes(history.sections.producers.finished).length, 0);
});
