/**
 * Tests of `produce --follow` across rotations, replacements and unrelated
 * files in the same directory.
 */
import assert from "node:assert/strict";
import * as fs from "node:fs";
import { FollowScene } from "../../support/follow_scene.ts";

const MODES = ["running", "stopped", "in an outage"] as const;

interface Row {
  /** The followed path. */
  readonly name?: string;
  /** Creates the files that the follower sees first. The default writes the line "1". */
  readonly before?: (scene: FollowScene) => void;
  /** Changes the files between two polls. */
  readonly change: (scene: FollowScene) => void;
  readonly records: string;
  readonly warning?: RegExp;
  readonly modes?: readonly (typeof MODES[number])[];
}

/** Writes the lines 2 to 4 with two rotations between them. */
function rotateTwice(rotate: (scene: FollowScene, n: number) => void) {
  return (scene: FollowScene) => {
    for (const n of [2, 3]) {
      scene.write(`${n}\n`);
      rotate(scene, n);
    }
    scene.write("4\n");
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
      ["rename", "copyAndTruncate"].map((how) => [`${how} to ${names[0]}`, {
        change: rotateTwice((scene, n) => {
          fs.mkdirSync(scene.path("old"), { recursive: true });
          scene[how](names[n - 2]);
        }),
        records: "1 2 3 4",
      }])
    ),
  ),
  "rotations that are compressed at once": {
    change: rotateTwice((scene, n) => {
      scene.rename(`app.log.${4 - n}`);
      scene.compress(`app.log.${4 - n}`);
    }),
    records: "1 2 3 4",
  },
  "a rotation in a format that it cannot read": {
    change: rotateTwice((scene, n) =>
      scene.rename(n === 2 ? "app.log.2" : "app.log.1.xz")
    ),
    records: "1 2 4",
    warning: /^lines may be missing: cannot read app.log.1.xz/,
  },
  "the file of another process": {
    before(scene) {
      scene.write("1\n");
      scene.write("other\n", "app-2.log");
    },
    change(scene) {
      scene.write("other\n", "app-2.log");
      scene.write("new\n", "app-3.log");
      scene.write("new\n", "app-3-2026-01-31.log");
      scene.rename("app.log.1");
      scene.write("2\n");
    },
    records: "1 2",
  },
  "an old rotation that is touched and compressed": {
    before(scene) {
      scene.write("old\n", "app.log.1");
      scene.write("1\n");
    },
    change(scene) {
      scene.rename("app.log.2", "app.log.1");
      scene.compress("app.log.2");
      scene.touch("app.log.2.gz");
      scene.rename("app.log.1");
      scene.write("2\n");
    },
    records: "1 2",
  },
  "a link to a file that is rotated in another directory": {
    name: "containers/app.log",
    before(scene) {
      fs.mkdirSync(scene.path("containers"));
      fs.mkdirSync(scene.path("pods"));
      fs.symlinkSync("../pods/0.log", scene.path());
      scene.write("1\n");
    },
    change: rotateTwice((scene, n) =>
      scene.rename(`pods/0.log.20260131-08300${n}`, "pods/0.log")
    ),
    records: "1 2 3 4",
  },
  "a link to the file of the day": {
    before(scene) {
      scene.write("old\n", "2026-01-10.log");
      fs.symlinkSync("2026-01-11.log", scene.path());
      scene.write("1\n");
    },
    change: rotateTwice((scene, n) => {
      scene.remove();
      fs.symlinkSync(`2026-01-1${n}.log`, scene.path());
    }),
    records: "1 2 3 4",
  },
  "an empty file that is filled, copied and truncated": {
    before: (scene) => scene.write(""),
    change: rotateTwice((scene, n) =>
      scene.copyAndTruncate(`app.log.${4 - n}`)
    ),
    records: "2 3 4",
  },
  "a possible rotation in an unknown directory": {
    before: (scene) => scene.write(""),
    change(scene) {
      fs.mkdirSync(scene.path("old"));
      scene.write("1\n");
      scene.copyAndTruncate("old/app.log.1");
      scene.write("2\n");
    },
    records: "2",
    warning: /^lines may be missing: skipped old.app.log.1/,
  },
  "a copy without a truncation": {
    change(scene) {
      scene.copy("app.log.1");
      scene.write("2\n");
    },
    records: "1 2",
    modes: ["running"],
  },
  "a truncation without a copy": {
    change(scene) {
      scene.truncate();
      scene.write("2\n3\n");
    },
    records: "1 2 3",
    warning:
      /^lines may be missing or repeated: app.log was truncated .* up to byte 2$/,
  },
  "a copy that lacks the last lines that were read": {
    before: (scene) => scene.write("1\n2\n"),
    change(scene) {
      scene.write("1\n", "app.log.1");
      scene.truncate();
      scene.write("3\n");
    },
    records: "1 2 3",
    warning: /^lines may be missing: app.log was written between its copy/,
  },
  "a file that is deleted while it is open": {
    change(scene) {
      scene.write("2\n");
      scene.remove();
      scene.write("3\n");
    },
    records: "1 2 3",
    modes: ["running", "in an outage"],
  },
  "a file that is deleted before it is read": {
    change(scene) {
      scene.write("2\n");
      scene.remove();
      scene.write("3\n");
    },
    records: "1 3",
    warning: /^lines may be missing.*: app.log (is gone|was truncated)/,
    modes: ["stopped"],
  },
  "a file that an editor saves with a new inode": {
    change(scene) {
      scene.write("1\n2\n", "saved");
      scene.rename("app.log", "saved");
    },
    records: "1 2",
    warning: /^app.log was replaced .* continuing at byte 2$/,
  },
  "a file that is replaced by its own end": {
    before: (scene) => scene.write("1\n2\n"),
    change(scene) {
      scene.write("2\n", "tail");
      scene.rename("app.log", "tail");
    },
    records: "1 2 2",
    warning: /^lines may be repeated: app.log was replaced/,
    modes: ["running"],
  },
  "a hole that is punched into lines that were read": {
    before: (scene) => scene.write(`${"#".repeat(5000)}\n1\n`),
    change(scene) {
      fs.writeFileSync(scene.path(), new Uint8Array(4096), { flag: "r+" });
      scene.write("2\n");
    },
    records: "# 1 2",
  },
  "files that start with the same long header": {
    before: (scene) => scene.write(`${"#".repeat(2000)}\n1\n`),
    change(scene) {
      scene.copyAndTruncate("app.log.1");
      scene.write(`${"#".repeat(2000)}\n2\n`);
    },
    records: "# 1 # 2",
  },
  "identical lines before and after a truncation": {
    before: (scene) => scene.write("x\nx\n"),
    change(scene) {
      scene.copyAndTruncate("app.log.1");
      scene.write("x\nx\nx\nend\n");
    },
    records: "x x x x x end",
    warning: /^lines may be repeated: app.log starts with the same bytes/,
    modes: ["stopped"],
  },
  "identical files that are renamed": {
    change(scene) {
      for (const name of ["app.log.2", "app.log.1"]) {
        scene.rename(name);
        scene.write("1\n");
      }
    },
    records: "1 1 1",
  },
  "a rotated file without a final newline": {
    change(scene) {
      scene.write("2");
      scene.rename("app.log.1");
      scene.write("3\n");
    },
    records: "1 2 3",
  },
};

for (const [name, row] of Object.entries(ROWS)) {
  Deno.test(`followFile() handles ${name}`, async () => {
    for (const mode of row.modes ?? MODES) {
      await using scene = new FollowScene(row.name);
      if (row.before === undefined) scene.write("1\n");
      else row.before(scene);
      if (mode === "in an outage") scene.network = "down";
      await scene.start();
      if (mode === "stopped") await scene.stop();
      row.change(scene);
      if (mode === "stopped") await scene.start();
      await scene.run();
      scene.network = "up";
      await scene.run(3_000);
      await scene.stop();
      // A restart finds nothing new.
      await scene.runOnce();
      const records = scene.records.join(" ").replace(/#+/g, "#");
      assert.equal(records, row.records, mode);
      assert.equal(
        scene.warnings.length,
        row.warning ? 1 : 0,
        `${mode}: ${scene.warnings}`,
      );
      if (row.warning) assert.match(scene.warnings[0], row.warning, mode);
    }
  });
}

Deno.test("followFile() reads late lines of a rotated file once, also after closing it", async () => {
  await using scene = new FollowScene();
  scene.write("1\n");
  await scene.start();
  scene.rename("app.log.1");
  scene.write("2\n");
  await scene.run();
  scene.write("late\n", "app.log.1");
  await scene.run(120_000);
  scene.write("later\n", "app.log.1");
  await scene.run(6_000);
  scene.rename("app.log.2", "app.log.1");
  scene.rename("app.log.1");
  scene.write("3\n");
  await scene.run();
  assert.deepEqual(scene.records, ["1", "2", "late", "later", "3"]);
  assert.deepEqual(scene.warnings, []);
});

Deno.test("followFile() keeps files that are rotated and deleted during an outage", async () => {
  await using scene = new FollowScene();
  scene.network = "down";
  await scene.start();
  const lines = Array.from({ length: 20 }, (_, n) => `${n}`);
  for (const line of lines) {
    scene.write(`${line}\n`);
    await scene.run(10_000);
    scene.rename("app.log.1");
  }
  scene.network = "up";
  await scene.run();
  assert.deepEqual(scene.records, lines);
  assert.deepEqual(scene.warnings, [
    "app.log does not exist yet: waiting for it",
  ]);
});

Deno.test("followFile() reports the files that it drops beyond 256 waiting files", async () => {
  await using scene = new FollowScene();
  scene.write("first\n");
  await scene.runOnce();
  for (let n = 0; n < 257; n++) {
    scene.rename(`app.log-${20260000 + n}`);
    scene.write(`${n}\n`);
  }
  scene.network = "lossy";
  await scene.start();
  assert.deepEqual(scene.records, ["first", "1"]);
  assert.equal(scene.warnings.length, 1);
  assert.match(
    scene.warnings[0],
    /^lines are missing: skipped app.log-20260001 /,
  );
});

Deno.test("followFile() waits while the path is temporarily not a file", async () => {
  await using scene = new FollowScene();
  scene.write("1\n");
  await scene.start();
  scene.write("2\n");
  scene.rename("app.log.1");
  fs.mkdirSync(scene.path());
  await scene.run(2_000);
  fs.rmdirSync(scene.path());
  scene.write("3\n");
  await scene.run();
  assert.deepEqual(scene.records, ["1", "2", "3"]);
  assert.deepEqual(scene.warnings, [
    "Cannot follow app.log: it is a directory, not a regular file. Trying again",
  ]);
});

Deno.test("followFile() reports a line that a rotation splits", async () => {
  await using scene = new FollowScene();
  scene.write("first ha");
  await scene.start();
  scene.rename("app.log.1");
  scene.write("2\n");
  await scene.run(3_000);
  scene.write("lf\n", "app.log.1");
  await scene.run();
  assert.deepEqual(scene.records, ["first ha", "2", "lf"]);
  assert.match(
    scene.warnings.join(),
    /^the line at byte 8 of app.log.1 is split/,
  );
});
