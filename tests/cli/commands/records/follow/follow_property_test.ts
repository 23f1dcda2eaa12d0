/**
 * A property test of `produce --follow` under random writes, rotations,
 * replacements, unrelated files, outages and restarts. The model tracks only
 * what the test wrote and destroyed, and checks that:
 *
 * 1. No line is appended twice, and no line of an unrelated file is appended.
 * 2. Lines are appended in write order. A late write to a rotated file is
 *    ordered only within that file.
 * 3. A line is missing only if its file was destroyed, and there is a warning.
 * 4. Every warning has such a cause.
 */
import assert from "node:assert/strict";
import * as fs from "node:fs";
import { fc } from "../../../../support/property.ts";
import { FollowFixture } from "../../../support/follow_fixture.ts";
import { scale } from "../../../../support/scale.ts";

/**
 * Rotation naming schemes. Each returns the name of the n-th rotated file when
 * `age` newer ones exist.
 */
const SCHEMES = {
  numbered: (_: number, age: number) => `app.log.${age + 1}`,
  olddir: (_: number, age: number) => `old/app.log.${age + 1}`,
  dated: (n: number) => `app.log-${20260100 + n}`,
  timestamped: (n: number) => `app-2026-01-31T08-30-00.${100 + n}.log`,
};

const setups = fc.record({
  scheme: fc.constantFrom(...Object.keys(SCHEMES)),
  method: fc.constantFrom("rename", "copytruncate"),
  compression: fc.constantFrom("none", "delayed", "immediate"),
  batchCountMax: fc.constantFrom(2, 1000),
});

const WEIGHTS = {
  write: 8,
  writeHalf: 1,
  writeLate: 2,
  rotate: 5,
  touchRotated: 1,
  neighbor: 2,
  delete: 1,
  truncate: 1,
  edit: 1,
  toggleFollower: 3,
  toggleNetwork: 2,
  wait: 4,
  verify: 1,
};

const steps = fc.array(
  fc.tuple(
    fc.oneof(
      ...Object.entries(WEIGHTS).map(([name, weight]) => ({
        arbitrary: fc.constant(name),
        weight,
      })),
    ),
    fc.nat(3),
  ),
  { maxLength: 50, size: "max" },
);

/** The content of the log file between two rotations. */
interface Generation {
  name: string;
  readonly number: number;
  readonly lines: string[];
  /**
   * Whether the follower has polled this file while it was current and
   * non-empty.
   */
  isSeen: boolean;
}

/**
 * The files, the follower and the model. Each public method is one step of a
 * run.
 */
class FollowModel {
  readonly fixture = new FollowFixture();
  readonly #setup;
  readonly #generations: Generation[] = [];
  /** The rotated files, the newest first. */
  readonly #rotated: Generation[] = [];
  #current = this.#newGeneration();
  /** All lines except late writes, in write order. */
  readonly #ordered: string[] = [];
  #lineCount = 0;
  /** The unwritten end of the last line. */
  #rest = "";
  /** The lines of each file destroyed since the last verification. */
  #destroyed: string[][] = [];
  #editCount = 0;
  readonly #lost = new Set<string>();

  constructor(setup) {
    this.#setup = setup;
    fs.mkdirSync(this.fixture.path("old"));
    this.fixture.write("archived\n", SCHEMES[setup.scheme](0, 90));
    this.fixture.write("");
  }

  #newGeneration(): Generation {
    const number = this.#generations.length + 1;
    const generation = { name: "app.log", number, lines: [], isSeen: false };
    this.#generations.push(generation);
    return generation;
  }

  #newLine(generation: Generation, padding: number) {
    const line = `line ${this.#lineCount++} ${"x".repeat(padding)}`;
    generation.lines.push(line);
    if (generation === this.#current) this.#ordered.push(line);
    return `${line}\n`;
  }

  #endLine() {
    if (this.#rest !== "") this.fixture.write(this.#rest);
    this.#rest = "";
  }

  write(n: number) {
    this.#endLine();
    for (let i = 0; i <= n; i++) {
      this.fixture.write(this.#newLine(this.#current, i * 300));
    }
  }

  writeHalf() {
    this.#endLine();
    const line = this.#newLine(this.#current, 10);
    this.fixture.write(line.slice(0, -5));
    this.#rest = line.slice(-5);
  }

  /** A process that has not reopened the log file writes to the rotated one. */
  writeLate() {
    const [last] = this.#rotated;
    if (this.#setup.method !== "rename" || !last) return;
    if (last.name.endsWith(".gz")) return;
    this.fixture.write(this.#newLine(last, 0), last.name);
  }

  rotate(n: number) {
    const { fixture } = this;
    const { scheme, method, compression } = this.#setup;
    this.#endLine();
    if (!fixture.exists("app.log")) fixture.write("");
    this.#rotated.unshift(this.#current);
    for (const [age, file] of [...this.#rotated.entries()].reverse()) {
      const suffix = file.name.endsWith(".gz") ? ".gz" : "";
      const name = SCHEMES[scheme](file.number, age) + suffix;
      if (age === 0 && method === "copytruncate") fixture.copyAndTruncate(name);
      else fixture.rename(name, file.name);
      file.name = name;
    }
    this.#current = this.#newGeneration();
    // Some programs create the new file only with its first line.
    if (n > 0) fixture.write("");
    const old = this.#rotated[{ immediate: 0, delayed: 1 }[compression]];
    if (old === undefined) return;
    fixture.compress(old.name);
    old.name += ".gz";
  }

  touchRotated(n: number) {
    // Unread rotated files are ordered by modification time, so touch only
    // files that were read.
    const file = this.#rotated[n];
    const isRead = file?.lines.every((line) =>
      this.fixture.records.includes(line)
    );
    if (isRead) this.fixture.touch(file.name);
  }

  neighbor(n: number) {
    const names = ["app-2.log", "app.3.log", "app-2.log.1", "app-error.log"];
    this.fixture.write("neighbor\n", names[n]);
  }

  delete() {
    this.#destroy(() => this.fixture.remove());
  }

  truncate() {
    this.#destroy(() => this.fixture.truncate());
  }

  /**
   * Destroys the current file, but only if the follower has seen it: otherwise
   * it could not detect the loss.
   */
  #destroy(action: () => void) {
    if (!this.#current.isSeen) return;
    this.#endLine();
    action();
    this.fixture.write("");
    this.#destroyed.push(this.#current.lines);
    this.#current = this.#newGeneration();
  }

  /** An editor saves the same content under a new inode. */
  edit() {
    if (!this.#current.isSeen) return;
    this.fixture.copy("saved");
    this.fixture.rename("app.log", "saved");
    this.#current.isSeen = false;
    this.#editCount += 1;
  }

  async toggleFollower() {
    const { batchCountMax } = this.#setup;
    if (this.fixture.isRunning) return await this.fixture.stop();
    await this.fixture.start({ batchCountMax });
    this.#notePoll();
  }

  toggleNetwork(n: number) {
    const { fixture } = this;
    fixture.network = fixture.network !== "up"
      ? "up"
      : n < 2
      ? "down"
      : "lossy";
  }

  async wait(n: number) {
    await this.fixture.run([300, 600, 6_000, 70_000][n]);
    this.#notePoll();
  }

  #notePoll() {
    const current = this.#current;
    current.isSeen ||= this.fixture.isRunning && current.lines.length > 0;
  }

  async verify() {
    const { fixture } = this;
    this.#endLine();
    fixture.network = "up";
    if (!fixture.isRunning) await this.toggleFollower();
    await this.wait(2);
    const { records } = fixture;
    const arrived = new Set(records);
    const inOrder = (lines: string[]) => {
      const own = new Set(lines);
      assert.deepEqual(
        records.filter((line) => own.has(line)),
        lines.filter((line) => arrived.has(line)),
      );
    };
    const written = this.#generations.flatMap(({ lines }) => lines);
    assert.deepEqual(records.filter((line) => !written.includes(line)), []);
    inOrder(this.#ordered);
    for (const { lines } of this.#generations) inOrder(lines);
    this.#verifyWarnings(
      written.filter((line) => !arrived.has(line) && !this.#lost.has(line)),
    );
  }

  #verifyWarnings(missing: string[]) {
    const warnings = this.fixture.warnings.splice(0)
      .filter((text) => !text.includes("does not exist yet"));
    const count = (pattern: RegExp) =>
      warnings.filter((text) => pattern.test(text)).length;
    const losses = count(
      /^lines may be missing.*: \S+ (is gone|was truncated)/,
    );
    const edits = count(/^app.log was replaced/);
    const destroyed = this.#destroyed;
    const damaged = destroyed.filter((lines) =>
      lines.some((line) => missing.includes(line))
    );
    const all = `warnings: ${warnings.join("; ")}`;
    assert.deepEqual(
      missing.filter((line) => !damaged.flat().includes(line)),
      [],
      all,
    );
    assert.ok(losses >= damaged.length && losses <= destroyed.length, all);
    assert.ok(edits <= this.#editCount, all);
    assert.equal(warnings.length, losses + edits, all);
    for (const line of missing) this.#lost.add(line);
    this.#destroyed = [];
    this.#editCount = 0;
  }
}

Deno.test("followFile() appends every line once and in order, or warns about its loss", () =>
  fc.assert(
    fc.property(setups, steps, async (setup, steps) => {
      const model = new FollowModel(setup);
      await using _ = model.fixture;
      await model.toggleFollower();
      // The follower recognizes a rotation directory only after a file that it
      // has read moves there.
      const warmUp = [["write", 0], ["wait", 0], ["rotate", 1], ["wait", 0]];
      if (setup.scheme === "olddir") steps = [...warmUp, ...steps];
      for (const [step, n] of steps) {
        await model[step](n);
      }
      await model.verify();
    }),
    { numRuns: scale({ small: 10, full: 40 }) },
  ));
