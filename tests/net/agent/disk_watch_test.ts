// Tests how the disk monitor reacts to low free space.

import assert from "node:assert/strict";
import { statfsSync } from "node:fs";
import {
  DiskWatch,
  type WatchedReplica,
} from "../../../net/agent/disk_watch.ts";
import { createLogger } from "../../../net/telemetry/logger.ts";
import { VirtualTime } from "../../support/virtual_time.ts";

/** How long one leadership transfer attempt blocks writes. */
const TRY_MS = 2_000;

Deno.test("DiskWatch backs off after a leadership transfer times out", async () => {
  const time = new VirtualTime();
  let heldUpMs = 0;
  const replica: WatchedReplica = {
    isLeader: true,
    nodeId: "a",
    status: () => ({
      configuration: {
        members: ["a", "b"].map((id) => ({
          id,
          name: id,
          address: "127.0.0.1:1",
          role: "voter",
        })),
      },
      lastSyncMs: 0,
    }),
    facts: { measures: { syncSeconds: { counts: [] } } },
    async transferBeforeStop() {
      await new Promise<void>((resolve) => time.after(TRY_MS, resolve));
      heldUpMs += TRY_MS;
      return "timed_out";
    },
    leadAgain: () => Promise.resolve(),
  };
  const watch = new DiskWatch({
    host: {
      clock: time,
      scheduler: time,
      logger: createLogger({ level: "error", format: "text", write() {} }),
      fail: (cause) => assert.fail(String(cause)),
    },
    directory: ".",
    room: { refusal: undefined },
    keptBytes: Infinity,
    replica: () => replica,
    members: () => [],
    tell: () => undefined,
    isDraining: () => false,
  });
  await watch.start();
  await time.run(60_000);
  await watch.stop();
  assert.equal(heldUpMs, TRY_MS);
});

Deno.test("DiskWatch checks free space early after a large write", async () => {
  const time = new VirtualTime();
  const room = { refusal: undefined };
  const watch = new DiskWatch({
    host: {
      clock: time,
      scheduler: time,
      logger: createLogger({ level: "error", format: "text", write() {} }),
      fail: (cause) => assert.fail(String(cause)),
    },
    directory: ".",
    room,
    keptBytes: 0,
    replica: () => ({
      isLeader: false,
      status: () => ({ lastSyncMs: 0 }),
      facts: { measures: { syncSeconds: { counts: [] } } },
    }),
    members: () => [],
    tell: () => undefined,
    isDraining: () => false,
  });
  await watch.start();
  watch.keptBytes = Infinity;
  watch.noteWritten(1);
  await time.run(1);
  assert.equal(room.refusal, undefined);

  const { blocks, bsize } = statfsSync(".");
  watch.noteWritten(blocks * bsize);
  await time.run(1);
  assert.equal(room.refusal?.code, "disk_full");
  await watch.stop();
});
