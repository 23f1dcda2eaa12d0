/**
 * Tests of `produce --follow` across rotations, replacements and unrelated
 * files in the same directory.
 */
import assert from "node:assert/strict";
import * as fs from "node:fs";
import { FollowFixture } from "../../../support/follow_fixture.ts";
import { openTranscript } from "../../../../support/texts.ts";

const assertText = openTranscript(import.meta.url);

const MODES = ["running", "stopped", "in an outage"] as const;

interface Row {
  /** The followed path. */
  readonly name?: string;
  /** Creates the files that the follower sees first. The default writes the line "1". */
  readonly before?: (fixture: FollowFixture) => void;
  /** Changes the files between two polls. */
  readonly change: (fixture: FollowFixture) => void;
  readonly records: string;
  readonly warning?: RegExp;
  readonly modes?: readonly (typeof MODES[number])[];
}

/** Writes the lines 2 to 4 with two rotations between them. */
function rotateTwice(rotate: (fixture: FollowFixture, n: number) => void) {
  return (fixture: FollowFixture) => {
    for (const n of [2, 3]) {
      fixture.write(`${n}\n`);
      rotate(fixture, n);
    }
    fixture.write("4\n");
  };
}

const ROWS: Record<string, Row> = {
  ...Object.fromEntries(
    [
      ["app.log.2", "app.log.1"],
      ["app.log-20260130", "app.log-20260131"],
      ["app-1.log", "app-2.log"],
      ["app-2026-01-31T08-30-00.000.log", "app-2026-01-31T08-31-00.000.log"],
      ["old/app.log.2", "old/app.log.1"],
    ].flatMap((names) =>
      ["rename", "copyAndTruncate"].map((
        method,
      ) => [`${method} to ${names[0]}`, {
        change: rotateTwice((fixture, n) => {
          fs.mkdirSync(fixture.path("old"), { recursive: true });
          fixture[method](names[n - 2]);
        }),
        records: "1 2 3 4",
      }])
    ),
  ),
  "rotations that are compressed at once": {
    change: rotateTwice((fixture, n) => {
      fixture.rename(`app.log.${4 - n}`);
      fixture.compress(`app.log.${4 - n}`);
    }),
    records: "1 2 3 4",
  },
  "a rotation in a format that it cannot read": {
    change: rotateTwice((fixture, n) =>
      fixture.rename(n === 2 ? "app.log.2" : "app.log.1.xz")
    ),
    records: "1 2 4",
    warning: /^lines may be missing: .*read app.log.1.xz/,
  },
  "the file of another process": {
    before(fixture) {
      fixture.write("1\n");
      fixture.write("other\n", "app-2.log");
    },
    change(fixture) {
      fixture.write("other\n", "app-2.log");
      fixture.write("new\n", "app-3.log");
      fixture.write("new\n", "app-3-2026-01-31.log");
      fixture.rename("app.log.1");
      fixture.write("2\n");
    },
    records: "1 2",
  },
  "an old rotation that is touched and compressed": {
    before(fixture) {
      fixture.write("old\n", "app.log.1");
      fixture.write("1\n");
    },
    change(fixture) {
      fixture.rename("app.log.2", "app.log.1");
      fixture.compress("app.log.2");
      fixture.touch("app.log.2.gz");
      fixture.rename("app.log.1");
      fixture.write("2\n");
    },
    records: "1 2",
  },
  "a link to a file that is rotated in another directory": {
    name: "containers/app.log",
    before(fixture) {
      fs.mkdirSync(fixture.path("containers"));
      fs.mkdirSync(fixture.path("pods"));
      fs.symlinkSync("../pods/0.log", fixture.path());
      fixture.write("1\n");
    },
    change: rotateTwice((fixture, n) =>
      fixture.rename(`pods/0.log.20260131-08300${n}`, "pods/0.log")
    ),
    records: "1 2 3 4",
  },
  "a link to the file of the day": {
    before(fixture) {
      fixture.write("old\n", "2026-01-10.log");
      fs.symlinkSync("2026-01-11.log", fixture.path());
      fixture.write("1\n");
    },
    change: rotateTwice((fixture, n) => {
      fixture.remove();
      fs.symlinkSync(`2026-01-1${n}.log`, fixture.path());
    }),
    records: "1 2 3 4",
  },
  "an empty file that is filled, copied and truncated": {
    before: (fixture) => fixture.write(""),
    change: rotateTwice((fixture, n) =>
      fixture.copyAndTruncate(`app.log.${4 - n}`)
    ),
    records: "2 3 4",
  },
  "a possible rotation in an unknown directory": {
    before: (fixture) => fixture.write(""),
    change(fixture) {
      fs.mkdirSync(fixture.path("old"));
      fixture.write("1\n");
      fixture.copyAndTruncate("old/app.log.1");
      fixture.write("2\n");
    },
    records: "2",
    warning: /^lines may be missing: skipped old.app.log.1/,
  },
  "a copy without a truncation": {
    change(fixture) {
      fixture.copy("app.log.1");
      fixture.write("2\n");
    },
    records: "1 2",
    modes: ["running"],
  },
  "a truncation without a copy": {
    change(fixture) {
      fixture.truncate();
      fixture.write("2\n3\n");
    },
    records: "1 2 3",
    warning: /missing or repeated: app.log .*truncated .* byte 2$/,
  },
  "a copy that lacks the last lines that were read": {
    before: (fixture) => fixture.write("1\n2\n"),
    change(fixture) {
      fixture.write("1\n", "app.log.1");
      fixture.truncate();
      fixture.write("3\n");
    },
    records: "1 2 3",
    warning: /missing: app.log was written between/,
  },
  "a file that is deleted while it is open": {
    change(fixture) {
      fixture.write("2\n");
      fixture.remove();
      fixture.write("3\n");
    },
    records: "1 2 3",
    modes: ["running", "in an outage"],
  },
  "a file that is deleted before it is read": {
    change(fixture) {
      fixture.write("2\n");
      fixture.remove();
      fixture.write("3\n");
    },
    records: "1 3",
    warning: /^lines may be missing.*: app.log (is gone|was truncated)/,
    modes: ["stopped"],
  },
  "a file that an editor saves with a new inode": {
    change(fixture) {
      fixture.write("1\n2\n", "saved");
      fixture.rename("app.log", "saved");
    },
    records: "1 2",
    warning: /^app.log was replaced .* continuing at byte 2$/,
  },
  "a file that is replaced by its own end": {
    before: (fixture) => fixture.write("1\n2\n"),
    change(fixture) {
      fixture.write("2\n", "tail");
      fixture.rename("app.log", "tail");
    },
    records: "1 2 2",
    warning: /be repeated: app.log was replaced/,
    modes: ["running"],
  },
  "a hole that is punched into lines that were read": {
    before: (fixture) => fixture.write(`${"#".repeat(5000)}\n1\n`),
    change(fixture) {
      fs.writeFileSync(fixture.path(), new Uint8Array(4096), { flag: "r+" });
      fixture.write("2\n");
    },
    records: "# 1 2",
  },
  "files that start with the same long header": {
    before: (fixture) => fixture.write(`${"#".repeat(2000)}\n1\n`),
    change(fixture) {
      fixture.copyAndTruncate("app.log.1");
      fixture.write(`${"#".repeat(2000)}\n2\n`);
    },
    records: "# 1 # 2",
  },
  "identical lines before and after a truncation": {
    before: (fixture) => fixture.write("x\nx\n"),
    change(fixture) {
      fixture.copyAndTruncate("app.log.1");
      fixture.write("x\nx\nx\nend\n");
    },
    records: "x x x x x end",
    warning: /be repeated: app.log .* same bytes/,
    modes: ["stopped"],
  },
  "identical files that are renamed": {
    change(fixture) {
      for (const name of ["app.log.2", "app.log.1"]) {
        fixture.rename(name);
        fixture.write("1\n");
      }
    },
    records: "1 1 1",
  },
  "a rotated file without a final newline": {
    change(fixture) {
      fixture.write("2");
      fixture.rename("app.log.1");
      fixture.write("3\n");
    },
    records: "1 2 3",
  },
};

for (const [name, row] of Object.entries(ROWS)) {
  Deno.test(`followFile() handles ${name}`, async () => {
    for (const mode of row.modes ?? MODES) {
      await using fixture = new FollowFixture(row.name);
      if (row.before === undefined) fixture.write("1\n");
      else row.before(fixture);
      if (mode === "in an outage") fixture.network = "down";
      await fixture.start();
      if (mode === "stopped") await fixture.stop();
      row.change(fixture);
      if (mode === "stopped") await fixture.start();
      await fixture.run();
      fixture.network = "up";
      await fixture.run(3_000);
      await fixture.stop();
      // A restart finds nothing new.
      await fixture.runOnce();
      const records = fixture.records.join(" ").replace(/#+/g, "#");
      assert.equal(records, row.records, mode);
      assert.equal(
        fixture.warnings.length,
        row.warning ? 1 : 0,
        `${mode}: ${fixture.warnings}`,
      );
      if (row.warning) assert.match(fixture.warnings[0], row.warning, mode);
    }
  });
}

Deno.test("followFile() reads late lines of a rotated file once, also after closing it", async () => {
  await using fixture = new FollowFixture();
  fixture.write("1\n");
  await fixture.start();
  fixture.rename("app.log.1");
  fixture.write("2\n");
  await fixture.run();
  fixture.write("late\n", "app.log.1");
  await fixture.run(120_000);
  fixture.write("later\n", "app.log.1");
  await fixture.run(6_000);
  fixture.rename("app.log.2", "app.log.1");
  fixture.rename("app.log.1");
  fixture.write("3\n");
  await fixture.run();
  assert.deepEqual(fixture.records, ["1", "2", "late", "later", "3"]);
  assert.deepEqual(fixture.warnings, []);
});

Deno.test("followFile() keeps files that are rotated and deleted during an outage", async () => {
  await using fixture = new FollowFixture();
  fixture.network = "down";
  await fixture.start();
  const lines = Array.from({ length: 20 }, (_, n) => `${n}`);
  for (const line of lines) {
    fixture.write(`${line}\n`);
    await fixture.run(10_000);
    fixture.rename("app.log.1");
  }
  fixture.network = "up";
  await fixture.run(1_500);
  assert.deepEqual(fixture.records, lines);
  assertText("a missing file", fixture.warnings);
});

Deno.test("followFile() reports the files that it drops beyond 256 waiting files", async () => {
  await using fixture = new FollowFixture();
  fixture.write("first\n");
  await fixture.runOnce();
  for (let n = 0; n < 257; n++) {
    fixture.rename(`app.log-${20260000 + n}`);
    fixture.write(`${n}\n`);
  }
  fixture.network = "lossy";
  await fixture.start();
  assert.deepEqual(fixture.records, ["first", "1"]);
  assert.equal(fixture.warnings.length, 1);
  assert.match(
    fixture.warnings[0],
    /^lines are missing: skipped app.log-20260001 /,
  );
});

Deno.test("followFile() waits while the path is temporarily not a file", async () => {
  await using fixture = new FollowFixture();
  fixture.write("1\n");
  await fixture.start();
  fixture.write("2\n");
  fixture.rename("app.log.1");
  fs.mkdirSync(fixture.path());
  await fixture.run(2_000);
  fs.rmdirSync(fixture.path());
  fixture.write("3\n");
  await fixture.run();
  assert.deepEqual(fixture.records, ["1", "2", "3"]);
  assertText("a directory at the path", fixture.warnings);
});

Deno.test("followFile() reports a line that a rotation splits", async () => {
  await using fixture = new FollowFixture();
  fixture.write("first ha");
  await fixture.start();
  fixture.rename("app.log.1");
  fixture.write("2\n");
  await fixture.run(3_000);
  fixture.write("lf\n", "app.log.1");
  await fixture.run();
  assert.deepEqual(fixture.records, ["first ha", "2", "lf"]);
  assert.match(
    fixture.warnings.join(),
    /byte 8 of app.log.1 is split/,
  );
});
