/**
 * Tests record locations against a plain list of entries, while records are
 * appended, carried forward and trimmed in random order.
 */
import assert from "node:assert/strict";
import { encodeLogCommand } from "../../../core/cluster/logs/log_commands.ts";
import { Logs } from "../../../core/cluster/logs/logs.ts";
import {
  loadSection,
  toSectionBytes,
} from "../../../core/cluster/section_codec.ts";
import { DEFAULT_LOG_ID } from "../../../core/ids.ts";
import { commandEntry, recordsEntry } from "../../support/committed_entry.ts";
import { fc } from "../../support/property.ts";
import { LOGS } from "../../../core/cluster/section_tags.ts";

const ID = DEFAULT_LOG_ID;

interface ModelEntry {
  readonly index: number;
  readonly offset: number;
  readonly end: number;
}

/** Applies each operation to both `Logs` and a reference list of entries. */
class LogModel {
  readonly logs = new Logs();
  /**
   * The entries as they would be on disk, oldest first, including those without
   * live records.
   */
  entries: ModelEntry[] = [];
  #index = 0;

  get #state() {
    const state = this.logs.get(ID);
    assert.ok(state);
    return state;
  }

  append(count: number): void {
    const { nextOffset } = this.#state;
    this.#write({ offset: nextOffset, end: nextOffset + count }, false);
  }

  /** Carries forward the records of the `count` oldest entries. */
  carry(count: number): void {
    for (const { offset, end } of this.entries.slice(0, count)) {
      this.#write({ offset, end }, true);
    }
  }

  trim(fraction: number): void {
    const { startOffset, nextOffset } = this.#state;
    const to = startOffset + Math.floor((nextOffset - startOffset) * fraction);
    const firstIndex = this.#findNewestCopy(to)?.index ?? 0;
    this.#execute({ kind: "trim", id: ID, startOffset: to, firstIndex });
  }

  /** Drops the oldest entries up to the first one with live records. */
  drop(): void {
    while (this.entries.length > 0 && !this.#isLive(this.entries[0]!)) {
      this.entries.shift();
    }
    const beforeIndex = this.entries[0]?.index ?? this.#index + 1;
    this.#execute({ kind: "carried", beforeIndex });
  }

  /** Asserts that the location of every record contains its newest copy. */
  check(): void {
    const { startOffset, nextOffset, firstIndex } = this.#state;
    for (let at = startOffset; at < nextOffset; at++) {
      const last = this.#findNewestCopy(at);
      const location = this.logs.locate(ID, at);
      assert.ok(last && location, `offset ${at}`);
      const isInRange = ({ index }: ModelEntry) =>
        location.firstIndex <= index && index <= location.lastIndex;
      assert.ok(isInRange(last), `offset ${at} is in ${last.index}`);
      assert.ok(firstIndex <= last.index);
      assert.ok(location.offset <= at && at < location.endOffset);
      const ends = this.entries.filter(isInRange);
      for (const [n, { offset }] of ends.entries()) {
        if (n > 0) assert.equal(offset, ends[n - 1]?.end);
      }
      for (const entry of this.entries) {
        if (entry.offset > at || at >= entry.end) continue;
        assert.equal(location.firstIndex <= entry.index, entry === last);
      }
    }
    const copy = new Logs();
    loadSection(copy, toSectionBytes(this.logs));
    assert.deepEqual(toSectionBytes(copy), toSectionBytes(this.logs));
    assert.deepEqual(
      copy.locate(ID, startOffset),
      this.logs.locate(ID, startOffset),
    );
  }

  #findNewestCopy(at: number): ModelEntry | undefined {
    return this.entries.findLast(({ offset, end }) => offset <= at && at < end);
  }

  #isLive(entry: ModelEntry): boolean {
    for (let at = entry.offset; at < entry.end; at++) {
      const isRetained = at >= this.#state.startOffset;
      if (isRetained && this.#findNewestCopy(at) === entry) return true;
    }
    return false;
  }

  #write(
    { offset, end }: { readonly offset: number; readonly end: number },
    isCarried: boolean,
  ): void {
    const index = ++this.#index;
    const location = {
      logId: ID,
      baseOffset: offset,
      recordCount: end - offset,
    };
    this.logs.apply({ ...recordsEntry(index, location), isCarried });
    this.entries.push({ index, offset, end });
  }

  #execute(command: Parameters<typeof encodeLogCommand>[0]): void {
    const bytes = encodeLogCommand(command);
    const entry = commandEntry(++this.#index, { section: LOGS, bytes });
    this.logs.apply(entry);
    assert.ok(this.logs.execute(bytes, entry).ok);
  }
}

const anyStep = fc.oneof(
  {
    weight: 4,
    arbitrary: fc.record({ append: fc.integer({ min: 1, max: 4 }) }),
  },
  {
    weight: 3,
    arbitrary: fc.record({ carry: fc.integer({ min: 1, max: 5 }) }),
  },
  {
    weight: 1,
    arbitrary: fc.record({ trim: fc.double({ min: 0, max: 1, noNaN: true }) }),
  },
  { weight: 2, arbitrary: fc.constant("drop" as const) },
);

Deno.test("locate() returns a range of entries in offset order that contains the newest copy of a record", async () => {
  await fc.assert(
    fc.property(fc.array(anyStep, { maxLength: 40 }), (steps) => {
      const model = new LogModel();
      for (const step of steps) {
        if (step === "drop") model.drop();
        else if ("append" in step) model.append(step.append);
        else if ("carry" in step) model.carry(step.carry);
        else model.trim(step.trim);
        model.check();
      }
    }),
    { numRuns: 400 },
  );
});

Deno.test("a log that was carried forward completely has a single location again", () => {
  const model = new LogModel();
  for (let n = 0; n < 5; n++) model.append(2);
  model.carry(5);
  model.append(1);
  const location = model.logs.locate(ID, 3);
  assert.deepEqual(location, {
    offset: 0,
    firstIndex: 6,
    lastIndex: 11,
    endOffset: 11,
  });
  model.check();
});
