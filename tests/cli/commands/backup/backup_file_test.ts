/** Tests that back up one agent and restore the backup into another. */
import assert from "node:assert/strict";
import { join } from "node:path";
import { isProglogError } from "../../../../core/errors.ts";
import { Throttle } from "../../../../cli/commands/backup/throttle.ts";
import { inspectBackup } from "../../../../cli/commands/backup/read_backup.ts";
import {
  checkTarget,
  restoreBackup,
} from "../../../../cli/commands/backup/restore_backup.ts";
import { takeBackup } from "../../../../cli/commands/backup/take_backup.ts";
import {
  createClient,
  type ProglogClient,
} from "../../../../net/client/mod.ts";
import { createClock, createScheduler } from "../../../../net/os/clock.ts";
import { createDisk } from "../../../../net/os/disk.ts";
import {
  agentOptions,
  type RunningAgent,
  withAgent,
} from "../../../support/agent_in_process.ts";
import { snapshotRecords } from "../../../support/record_snapshot.ts";

const utf8 = new TextEncoder();
const disk = createDisk();
const INSECURE = { kind: "insecure" } as const;

async function inDirectory(test: (path: string) => Promise<void>) {
  const directory = await Deno.makeTempDir({ prefix: "proglog_backup_" });
  try {
    await test(directory);
  } finally {
    await Deno.remove(directory, { recursive: true });
  }
}

function onAgent(
  directory: string,
  name: string,
  test: (running: RunningAgent) => Promise<void>,
) {
  return withAgent(agentOptions(join(directory, name), INSECURE), test);
}

function take(client: ProglogClient, path: string, log = "") {
  const clock = createClock();
  const scheduler = createScheduler();
  return takeBackup({
    client,
    disk,
    path,
    patterns: [`${log}*`],
    throttle: new Throttle({ clock, scheduler, bytesPerSecond: Infinity }),
    nowMs: clock.wallMs(),
    onBegin: () => {},
    onRecords: () => {},
  });
}

async function restore(client: ProglogClient, path: string) {
  const contents = await inspectBackup(disk, path);
  await checkTarget(client, contents);
  let count = 0;
  const onRecords = (more: number) => count += more;
  await restoreBackup({ client, disk, path, contents, onRecords });
  return count;
}

/** Fills two logs, trims one of them, and creates a cursor. */
async function fill(client: ProglogClient) {
  await client.logs.create("orders/eu", { labels: { team: "shop" } });
  const headers = [{ name: "kind", value: utf8.encode("x") }];
  for (let n = 0; n < 30; n++) {
    const value = utf8.encode(`record ${n}`);
    const record = { value, headers, key: utf8.encode(`${n % 3}`) };
    await client.produce([record, record], { log: "orders/eu" });
    await client.produce([{ value, timestampMs: 1_000 + n }]);
  }
  await client.trim({ log: "orders/eu", before: 7 });
  const cursor = { log: "orders/eu", cursor: "billing" };
  await client.cursors.put({ ...cursor, start: "offset", offset: 20 });
}

Deno.test("a restored cluster has the same records, times, logs and cursors", async () => {
  await inDirectory(async (directory) => {
    const path = join(directory, "one.backup");
    const logs = ["default", "orders/eu"];
    let before: unknown[] = [];
    await onAgent(directory, "old", async (running) => {
      const client = running.client();
      await fill(client);
      before = await Promise.all(
        logs.map((log) => snapshotRecords(client, log)),
      );
      const summary = await take(client, path);
      assert.equal(summary.recordCount, 30 + 53);
      assert.equal(summary.expiredCount, 0);
    });
    await onAgent(directory, "new", async (running) => {
      const client = running.client();
      assert.equal(await restore(client, path), 83);
      const after = logs.map((log) => snapshotRecords(client, log));
      assert.deepEqual(await Promise.all(after), before);
      const log = await client.logs.describe("orders/eu");
      assert.deepEqual([log.lowestOffset, log.nextOffset], [7, 60]);
      assert.deepEqual(log.labels, { team: "shop" });
      const [cursor] = await Array.fromAsync(client.cursors.list());
      assert.equal(cursor?.nextOffset, 20);
      await client.produce([{ value: utf8.encode("more") }]);
      await assert.rejects(
        restore(client, path),
        (error) => isProglogError(error, "already_exists"),
      );
    });
  });
});

Deno.test("a backup of selected logs excludes the records and cursors of other logs", async () => {
  await inDirectory(async (directory) => {
    const path = join(directory, "one.backup");
    await onAgent(directory, "old", async (running) => {
      const client = running.client();
      await fill(client);
      await client.cursors.put({ cursor: "other", start: "latest" });
      await take(client, path, "orders/");
      await assert.rejects(
        take(client, join(directory, "none"), "nothing"),
        (error) => isProglogError(error, "not_found"),
      );
      await assert.rejects(
        take(client, path),
        (error) => isProglogError(error, "already_exists"),
      );
    });
    await onAgent(directory, "new", async (running) => {
      const client = running.client();
      assert.equal(await restore(client, path), 53);
      assert.deepEqual(await snapshotRecords(client, "default"), []);
      const cursors = await Array.fromAsync(client.cursors.list());
      assert.deepEqual(cursors.map(({ cursor }) => cursor), ["billing"]);
      const first = await client.produce([{ value: utf8.encode("first") }]);
      assert.equal(first.offset, 0);
    });
  });
});

Deno.test("an interrupted restore resumes, and writes are rejected until it completes", async () => {
  await inDirectory(async (directory) => {
    const path = join(directory, "one.backup");
    let before: unknown[] = [];
    await onAgent(directory, "old", async (running) => {
      const client = running.client();
      await fill(client);
      before = await snapshotRecords(client, "orders/eu");
      await take(client, path);
    });
    await onAgent(directory, "new", async (running) => {
      const failingClient = running.client();
      const { backups } = failingClient;
      const realRestore = backups.restoreRecords.bind(backups);
      backups.restoreRecords = async (backupId, batch) => {
        if (batch.baseOffset === 7) throw new Error("connection lost");
        return await realRestore(backupId, batch);
      };
      await assert.rejects(restore(failingClient, path), /connection lost/);
      const addrs = [running.address];
      await using impatientClient = createClient({ addrs, timeoutMs: 300 });
      await assert.rejects(
        impatientClient.produce([{ value: utf8.encode("early") }]),
        (error) => isProglogError(error),
      );
      const client = running.client();
      assert.equal(await restore(client, path), 83);
      assert.deepEqual(await snapshotRecords(client, "orders/eu"), before);
      assert.equal((await snapshotRecords(client, "default")).length, 30);
    });
  });
});

Deno.test("inspectBackup() detects any corrupted byte and any truncation", async () => {
  await inDirectory(async (directory) => {
    const path = join(directory, "one.backup");
    await onAgent(directory, "old", async (running) => {
      const client = running.client();
      await client.produce([{ value: utf8.encode("one") }]);
      await take(client, path);
    });
    const intact = await Deno.readFile(path);
    const assertCorrupt = async (bytes: Uint8Array, label: string) => {
      await Deno.writeFile(path, bytes);
      await assert.rejects(
        inspectBackup(disk, path),
        (error) => isProglogError(error, "corrupt"),
        label,
      );
    };
    for (let at = 0; at < intact.length; at++) {
      const bytes = intact.slice();
      bytes[at]! ^= 0x10;
      await assertCorrupt(bytes, `byte ${at}`);
    }
    for (let end = 0; end < intact.length; end += 7) {
      await assertCorrupt(intact.slice(0, end), `truncated at ${end}`);
    }
    await Deno.writeFile(path, intact);
    assert.equal((await inspectBackup(disk, path)).logs[0]?.nextOffset, 1);
    intact[3] = 2;
    await Deno.writeFile(path, intact);
    await assert.rejects(inspectBackup(disk, path), {
      message: /a newer proglog wrote it \(format 2\)/,
    });
  });
});
