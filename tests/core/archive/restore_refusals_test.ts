/**
 * Tests that a restore refuses objects that are not what their keys promise, and
 * does not take an unreachable object for a lost one. restore_test.ts and
 * restore_plan_test.ts have the other refusals.
 */
import assert from "node:assert/strict";
import {
  decodeRestorePoint,
  decodeTail,
} from "../../../core/archive/objects.ts";
import { MemoryDisk } from "../../support/memory_disk.ts";
import { MemoryBucket } from "../../support/memory_store.ts";
import { ArchiveWorld, CLUSTER } from "./archive_world.ts";
import { previewRestore } from "../../../core/node/preview_restore.ts";

Deno.test("the restore of a lost cluster", async (t) => {
  await using cluster = await ArchiveWorld.create(["a"], { archiveKeepMs: 0 });
  const { bucket, time, random } = cluster;
  await cluster.produce(50);
  await cluster.backUp();
  await time.run(1_500);
  cluster.destroy();
  const { points: [point], tails: [tail] } = await cluster.catalog();
  const manifestKey = `${CLUSTER}/manifests/${point.manifestName}`;
  const [packKey] = bucket.keys(`${CLUSTER}/packs/`);
  const intact = new Map(bucket.objects);
  const restore = (options = {}) =>
    cluster.restoreOn(new MemoryDisk(), "x", options);
  const openDestination = () =>
    new MemoryBucket({ scheduler: time, random }).open();
  const step = (name: string, test: () => unknown) =>
    t.step(name, async () => {
      for (const [key, bytes] of intact) bucket.objects.set(key, bytes.slice());
      bucket.inject = () => undefined;
      await test();
    });

  await step(
    "lists the records of a missing pack in a dry run too",
    async () => {
      bucket.objects.delete(packKey);
      const options = { allowMissingPacks: true };
      const preview = await time.settled(previewRestore({
        ...options,
        store: bucket.open(),
        clusterId: CLUSTER,
        target: { kind: "latest" },
        nowMs: time.wallMs(),
      }));
      assert.notDeepEqual(preview.lost, []);
      assert.deepEqual(preview.lost, (await restore(options)).lost);
    },
  );

  for (
    const [name, key] of Object.entries({
      "restore point": point.key,
      "tail object": tail.key,
      "manifest": manifestKey,
      "pack": packKey,
    })
  ) {
    await step(
      `fails, and blames no object, if a ${name} is unreachable`,
      async () => {
        bucket.inject = (request) =>
          request.key === key ? { kind: "fail" } : undefined;
        await assert.rejects(
          restore({
            destination: openDestination(),
            allowMissingPacks: true,
            onDamage: ({ message }) => assert.fail(message),
          }),
          { code: "unavailable" },
        );
      },
    );

    await step(`names a ${name} that is damaged`, async () => {
      const bytes = bucket.objects.get(key)!;
      bytes[bytes.length - 1] ^= 1;
      await assert.rejects(restore({ destination: openDestination() }), {
        code: "corrupt",
        message: new RegExp(key),
      });
    });

    await step(`names a ${name} that is truncated`, async () => {
      bucket.objects.set(key, bucket.objects.get(key)!.slice(0, -1));
      await assert.rejects(restore(), {
        code: "corrupt",
        message: new RegExp(key),
      });
    });
  }

  await step(
    "is not reported as possible by a deep check that cannot read a pack",
    async () => {
      bucket.inject = ({ key }) =>
        key === packKey ? { kind: "fail" } : undefined;
      await assert.rejects(cluster.verify(), { code: "unavailable" });
    },
  );

  await step("counts the packs that are missing", async () => {
    for (const key of bucket.keys(`${CLUSTER}/packs/`)) {
      bucket.objects.delete(key);
    }
    await assert.rejects(restore(), { message: /cannot read \d+ packs, such/ });
  });

  await step("gives up if a listed pack can never be read", async () => {
    bucket.inject = ({ key }) =>
      key === packKey ? { kind: "fail", code: "not_found" } : undefined;
    await assert.rejects(restore({ destination: openDestination() }), {
      code: "not_found",
    });
  });

  await step("leaves a directory with other files untouched", async () => {
    for (const name of ["notes", "groups"]) {
      const disk = new MemoryDisk();
      disk.makeDirectory(`/data/${name}`);
      await assert.rejects(cluster.restoreOn(disk, "x"), {
        code: "already_exists",
        message: new RegExp(`it has "${name}"`),
      });
      assert.deepEqual(disk.list("/data").map((file) => file.name), [name]);
    }
  });

  await step(
    "refuses a restore point under another key, or of another format",
    () => {
      const bytes = intact.get(point.key)!;
      const refusals = [
        [
          { ...point, baseIndex: point.baseIndex + 1 },
          bytes,
          /does not match its name/,
        ],
        [
          { ...point, endIndex: point.endIndex + 1 },
          bytes,
          /does not hold the entries/,
        ],
        [point, bytes.with(0, 0), /is not a restore point/],
        [point, bytes.slice(0, 7), /is not a restore point/],
        [point, bytes.with(3, 9), /a newer proglog wrote it/],
      ];
      for (const [named, bytes, message] of refusals) {
        assert.throws(() => decodeRestorePoint(named, bytes), { message });
      }
    },
  );

  await step("refuses a tail object under another key", () => {
    const { firstIndex, lastIndex } = tail;
    for (
      const range of [
        { firstIndex: firstIndex + 1, lastIndex: lastIndex + 1 },
        { lastIndex: lastIndex + 1 },
      ]
    ) {
      assert.throws(
        () => decodeTail({ ...tail, ...range }, intact.get(tail.key)!),
        {
          code: "corrupt",
          message: /does not hold the entries/,
        },
      );
    }
  });
});
