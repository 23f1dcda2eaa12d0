/** Tests the real `Disk`: reads, writes, locks, syncs and error codes. */

import assert from "node:assert/strict";
import { setImmediate } from "node:timers";
import process from "node:process";
import { DEFAULT_LOG_ID, logIndex, offset, term } from "../../../core/ids.ts";
import { Log } from "../../../core/log/log.ts";
import { encodeRecords } from "../../../core/log/record/record.ts";
import { createDisk } from "../../../net/os/disk.ts";
import { SeededRandom } from "../../sim/world/random.ts";
import { LINUX, testWith } from "../../support/requirements.ts";
import { SEED } from "../../support/seed.ts";

async function inDirectory(
  run: (directory: string) => Promise<void> | void,
): Promise<void> {
  const directory = await Deno.makeTempDir({ prefix: "proglog-disk-" });
  try {
    await run(directory);
  } finally {
    await Deno.remove(directory, { recursive: true });
  }
}

Deno.test("DiskFile reads and writes at any position, with a short read at the end", async () => {
  await inDirectory(async (directory) => {
    const disk = createDisk();
    const file = disk.open(`${directory}/a`, "create");
    file.writeAt(new Uint8Array([1, 2, 3]), 0);
    file.writeAt(new Uint8Array([9]), 5);
    assert.equal(file.size(), 6);
    const into = new Uint8Array(8);
    assert.equal(file.readAt(into, 1), 5);
    assert.deepEqual([...into], [2, 3, 0, 0, 9, 0, 0, 0]);
    file.truncate(2);
    assert.equal(file.readAt(into, 0), 2);
    await file.sync();
    await disk.syncDirectory(directory);
    file.close();
  });
});

Deno.test("Disk lists, renames and removes files", async () => {
  await inDirectory((directory) => {
    const disk = createDisk();
    disk.makeDirectory(`${directory}/x/y`);
    disk.makeDirectory(`${directory}/x/y`);
    disk.open(`${directory}/b`, "create").close();
    disk.open(`${directory}/a`, "create_or_existing").close();
    disk.rename(`${directory}/b`, `${directory}/c`);
    assert.deepEqual(disk.list(directory), [
      { name: "a", kind: "file" },
      { name: "c", kind: "file" },
      { name: "x", kind: "directory" },
    ]);
    disk.remove(`${directory}/a`);
    assert.equal(disk.exists(`${directory}/a`), false);
    assert.ok(disk.freeBytes(directory) > 0);
  });
});

Deno.test("Disk maps system errors to error codes", async () => {
  await inDirectory(async (directory) => {
    const disk = createDisk();
    const missing = `${directory}/missing`;
    assert.throws(() => disk.open(missing, "existing"), { code: "not_found" });
    assert.throws(() => disk.list(missing), { code: "not_found" });
    assert.throws(() => disk.remove(missing), { code: "not_found" });
    await assert.rejects(disk.syncDirectory(missing), { code: "not_found" });
    disk.open(`${directory}/a`, "create").close();
    assert.throws(() => disk.open(`${directory}/a`, "create"), {
      code: "already_exists",
    });
    assert.throws(() => disk.open(directory, "existing"), {
      code: "disk_failed",
    });
    const full = disk.open("/dev/full", "existing");
    assert.throws(() => full.writeAt(new Uint8Array(10), 0), {
      code: "disk_full",
    });
    full.close();
  });
});

Deno.test("Disk.lock() is exclusive until it is released", async () => {
  await inDirectory((directory) => {
    const disk = createDisk();
    const path = `${directory}/lock`;
    const lock = disk.lock(path);
    assert.throws(() => disk.lock(path), { code: "locked" });
    lock.release();
    disk.lock(path).release();
  });
});

Deno.test("Disk.lock() excludes other processes, and is released when its holder exits", async () => {
  await inDirectory(async (directory) => {
    const path = `${directory}/lock`;
    const module = new URL("../../../net/os/disk.ts", import.meta.url).href;
    const script = `import { createDisk } from ${JSON.stringify(module)};
      createDisk().lock(${JSON.stringify(path)});
      console.log("held");
      await Deno.stdin.read(new Uint8Array(1));`;
    const holder = new Deno.Command(Deno.execPath(), {
      args: ["eval", "--no-check", script],
      stdin: "piped",
      stdout: "piped",
    }).spawn();
    const output = holder.stdout.getReader();
    await output.read();
    assert.throws(() => createDisk().lock(path), { code: "locked" });
    holder.kill("SIGKILL");
    await holder.status;
    createDisk().lock(path).release();
    await output.cancel();
    await holder.stdin.abort();
  });
});

Deno.test("DiskFile.sync() of a large write does not block the event loop", async () => {
  await inDirectory(async (directory) => {
    const file = createDisk().open(`${directory}/big`, "create");
    file.writeAt(new Uint8Array(16 * 1024 * 1024), 0);
    let isDone = false;
    const sync = file.sync().then(() => isDone = true);
    let turns = 0;
    while (!isDone) {
      await new Promise((resolve) => setTimeout(resolve, 0));
      turns += 1;
    }
    await sync;
    assert.ok(turns > 0);
    file.close();
  });
});

Deno.test("DiskFile.sync() lets pending socket writes go out first", async () => {
  await inDirectory(async (directory) => {
    const file = createDisk().open(`${directory}/file`, "create");
    file.writeAt(Uint8Array.of(1), 0);
    const order: string[] = [];
    const sync = file.sync().then(() => order.push("synced"));
    // Simulate a response that is ready a few microtasks later and is written
    // in a tick.
    for (let n = 0; n < 10; n++) await Promise.resolve();
    process.nextTick(() => order.push("output"));
    await sync;
    file.close();
    assert.deepEqual(order, ["output", "synced"]);
  });
});

Deno.test("a Log on the real disk can be reopened", async () => {
  await inDirectory(async (root) => {
    const options = {
      disk: createDisk(),
      random: new SeededRandom(SEED),
      directory: `${root}/log`,
      config: { segmentBytesMax: 564 },
    };
    const { log } = await Log.open(options);
    for (let i = 1; i <= 20; i++) {
      log.append({
        index: logIndex(i),
        term: term(1),
        kind: "data",
        logId: DEFAULT_LOG_ID,
        baseOffset: offset(i - 1),
        recordCount: 1,
        appendTimeMs: i,
        records: encodeRecords([{ value: new Uint8Array([i]) }]),
      });
    }
    await log.sync();
    await assert.rejects(Log.open(options), { code: "locked" });
    await log.close();
    const { log: reopened, recovery } = await Log.open(options);
    assert.equal(recovery.cutBytes, 0);
    assert.equal(reopened.lastIndex, 20);
    await reopened.truncateFrom(logIndex(3));
    assert.equal(reopened.lastIndex, 2);
    await reopened.close();
  });
});

testWith(
  LINUX,
  "a file system that reports no size does not count as full",
  () => {
    assert.equal(createDisk().freeBytes("/proc"), Infinity);
  },
);

Deno.test("readAtAsync() yields to the event loop even if the data is cached", async () => {
  const path = Deno.makeTempFileSync({ prefix: "proglog_disk_" });
  const file = createDisk().open(path, "existing");
  try {
    file.writeAt(new Uint8Array(16), 0);
    for (let count = 0; count < 200; count++) {
      let hasYielded = false;
      setImmediate(() => hasYielded = true);
      await file.readAtAsync?.(new Uint8Array(16), 0);
      assert.ok(hasYielded, `read ${count} did not yield`);
    }
  } finally {
    file.close();
    Deno.removeSync(path);
  }
});
