/**
 * Checks producer epochs against a reference model. Current and fenced
 * producers send random requests while entries are written, committed,
 * truncated and recovered.
 */
import assert from "node:assert/strict";
import type { ProducerMark } from "../../../../core/cluster/replicated_state.ts";
import {
  decodeMarks,
  encodeMarks,
  ProducerTable,
} from "../../../../core/cluster/producers/producer_table.ts";
import type { Accepted } from "../../../../core/cluster/proposal.ts";
import {
  loadSection,
  toSectionBytes,
} from "../../../../core/cluster/section_codec.ts";
import { DEFAULT_LOG_ID, logIndex, term } from "../../../../core/ids.ts";
import {
  type MarkedEntry,
  Producers,
} from "../../../../core/replica/stored/producers.ts";
import { SeededRandom } from "../../../sim/world/random.ts";

const ID = 9n;
const SEEDS = 200;
const STEPS = 120;
const logId = DEFAULT_LOG_ID;

function newEntry() {
  const marks: ProducerMark[] = [];
  return { index: logIndex(0), term: term(1), logId, baseOffset: 0, marks };
}

class World {
  readonly random: SeededRandom;
  readonly entries: MarkedEntry[] = [];
  table = new ProducerTable();
  producers = new Producers(this.table);
  waiting = newEntry();
  committed = 0;

  constructor(seed: number) {
    this.random = new SeededRandom(seed);
  }

  /** All requests in the log and the queue, in order. */
  get history(): ProducerMark[] {
    return [
      ...this.entries.flatMap(({ marks }) => marks),
      ...this.waiting.marks,
    ];
  }

  request(): string {
    const last = this.history.at(-1) ?? { epoch: 0, sequence: 0 };
    const epoch = Math.max(
      0,
      last.epoch + this.random.between({ from: -1, to: 1 }),
    );
    const sequence = this.random.between({ from: 1, to: last.sequence + 2 });
    const known = this.producers.check({ id: ID, epoch, sequence }, logId);
    const kind = known.kind === "rejected" ? known.reason.code : known.kind;
    const expected = this.#expected({ epoch, sequence }, last);
    assert.equal(
      ["queued", "appended", "committed"].includes(kind) ? "known" : kind,
      expected,
      `${epoch}:${sequence} after ${last.epoch}:${last.sequence}`,
    );
    if (kind !== "new") return kind;
    const result = new Promise<Accepted>(() => {});
    const relativeOffset = this.waiting.marks.length;
    const mark = { producerId: ID, epoch, sequence, relativeOffset, count: 1 };
    this.waiting.marks.push(mark);
    this.producers.add({ entry: this.waiting, mark, result: result });
    return kind;
  }

  #expected(
    request: { readonly epoch: number; readonly sequence: number },
    last: { readonly epoch: number; readonly sequence: number },
  ): string {
    if (request.epoch < last.epoch) return "fenced";
    const next = request.epoch > last.epoch ? 1 : last.sequence + 1;
    if (request.sequence === next) return "new";
    return request.sequence < next ? "known" : "out_of_order";
  }

  write(): void {
    const { marks } = this.waiting;
    if (marks.length === 0) return;
    assert.deepEqual(decodeMarks(encodeMarks(marks)), marks);
    this.waiting.index = logIndex(this.entries.length + 1);
    this.waiting.baseOffset = this.history.length - marks.length;
    this.entries.push(this.waiting);
    this.waiting = newEntry();
  }

  commit(): void {
    const entry = this.entries[this.committed];
    if (entry === undefined) return;
    this.table.apply({ ...entry, appendTimeMs: 1_000 });
    this.producers.removeCommitted(entry);
    this.committed += 1;
  }

  truncate(): void {
    const last = this.entries.at(-1);
    if (last === undefined || this.entries.length <= this.committed) return;
    this.producers.removeDropped(this.waiting);
    this.waiting = newEntry();
    this.producers.removeDropped(last);
    this.entries.pop();
  }

  /** Restarts from a checkpoint and replays the uncommitted entries. */
  restart(): void {
    const bytes = toSectionBytes(this.table);
    this.table = new ProducerTable();
    loadSection(this.table, bytes);
    assert.deepEqual(toSectionBytes(this.table), bytes);
    this.producers = new Producers(this.table);
    this.waiting = newEntry();
    for (const entry of this.entries.slice(this.committed)) {
      this.producers.addEntry(entry);
    }
  }

  step(): string | undefined {
    const dice = this.random.between({ from: 0, to: 19 });
    if (dice < 12) return this.request();
    if (dice < 15) this.write();
    else if (dice < 18) this.commit();
    else if (dice < 19) this.truncate();
    else this.restart();
    return undefined;
  }
}

Deno.test("Producers accepts each request once, and fences earlier epochs", () => {
  const seen = new Set<string>();
  for (let seed = 1; seed <= SEEDS; seed++) {
    const world = new World(seed);
    try {
      for (let n = 0; n < STEPS; n++) seen.add(world.step() ?? "");
    } catch (error) {
      throw new Error(`Seed ${seed} failed`, { cause: error });
    }
  }
  const kinds = ["new", "queued", "appended", "committed", "fenced"];
  for (const kind of [...kinds, "out_of_order"]) {
    assert.ok(seen.has(kind), kind);
  }
});
