/** Tests restore drills from a running cluster whose archive is in MinIO. */
import assert from "node:assert/strict";
import { listObjects } from "../../core/object_store.ts";
import { openObjectStore } from "../../net/store/open.ts";
import { MINIO, type Minio, startMinio } from "../support/minio.ts";
import { testWith } from "../support/requirements.ts";
import { Cluster } from "./support/cluster.ts";
import { until, Workspace } from "./support/process.ts";
import {
  destroyNodes,
  enableArchive,
  minioArchive,
  runStorage,
  STORAGE_TIMEOUT_MS,
  untilBackedUp,
} from "./support/storage.ts";

testWith(
  MINIO,
  "clusters that are restored from a running one keep their records, and so does the source",
  () =>
    Workspace.use(async (workspace) => {
      await using minio = await startMinio();
      using bucket = openBucket(minio);
      const archive = minioArchive(minio);
      const env = () => archive.env;
      const production = await Cluster.start(workspace, { env });
      await enableArchive(production, archive);
      await runStorage(production, "backup", "set", "--backup-every", "200ms");
      const logs = { orders: "", people: "" };
      const produce = async (
        cluster: Cluster,
        log: keyof typeof logs,
        tag: string,
      ) => {
        const stdin = Array.from(
          { length: 500 },
          (_, n) => `${log}-${tag}-${n}\n`,
        ).join("");
        const { code, stderr } = await workspace.run([
          "produce",
          "--log",
          log,
          ...cluster.addresses,
        ], { stdin });
        assert.equal(code, 0, stderr);
        return stdin;
      };
      for (const tag of ["packed", "recent"]) {
        for (const log of ["orders", "people"] as const) {
          if (tag === "packed") {
            await production.run("topics", "create", log);
          }
          logs[log] += await produce(production, log, tag);
        }
        if (tag === "packed") {
          await runStorage(production, "cluster", "pack");
        }
      }
      await untilRestorableWithPacks(production, bucket);
      const prefix = await getPrefix(production);
      const oldPacks = await bucket.list(`cluster/${prefix}/packs/`);

      const restore = async (
        name: string,
        flags: readonly string[],
        source = archive.url,
      ) => {
        const directory = workspace.path(name);
        const { code, stderr } = await workspace.run(
          [
            "backup",
            "restore",
            source,
            ...archive.flags,
            ...flags,
            "--data-dir",
            directory,
          ],
          { env: archive.env },
        );
        assert.equal(code, 0, stderr);
        const cluster = await Cluster.prepare(workspace, {
          count: 1,
          env,
          dataDirectory: () => directory,
        });
        await cluster.launch("node-1");
        return cluster;
      };
      const drillUrl = minio.address("drill").url;
      const drill = await restore("drill", ["--archive", drillUrl]);
      await untilBackedUp(drill);
      const foreignKeys = (await bucket.list("cluster/")).filter((key) =>
        !key.includes(prefix) || key.includes("/hold-")
      );
      assert.deepEqual(foreignKeys, []);
      const staging = await restore("staging", []);

      // Each cluster erases a log that another one keeps.
      const erased = [
        [production, "people"],
        [drill, "orders"],
        [staging, "orders"],
      ] as const;
      for (const [cluster, log] of erased) {
        await runStorage(
          cluster,
          "backup",
          "set",
          "--archive-keep",
          "0",
          "--yes",
        );
        await cluster.run("topics", "delete", log, "--yes");
        await runStorage(cluster, "cluster", "pack");
      }
      await until("the source has deleted its old packs", async () => {
        const keys = await bucket.list(`cluster/${prefix}/packs/`);
        return !keys.some((key) => oldPacks.includes(key));
      }, STORAGE_TIMEOUT_MS);
      const orders = logs.orders + await produce(production, "orders", "later");
      assert.equal(await production.run("consume", "--log", "orders"), orders);
      assert.match(
        await runStorage(production, "backup", "verify", "--deep"),
        /is intact/,
      );
      await production.run("status", "--check");

      await destroyNodes(production, production.names);
      for (const key of await bucket.list(`cluster/${prefix}/`)) {
        await bucket.store.delete(key);
      }
      for (const cluster of [drill, staging]) {
        // A restart empties the cache of packs.
        await cluster.agent("node-1").stop("SIGTERM");
        await cluster.launch("node-1");
        assert.equal(
          await cluster.run("consume", "--log", "people"),
          logs.people,
        );
        await untilBackedUp(cluster);
        assert.match(
          await runStorage(cluster, "backup", "verify", "--deep"),
          /is intact/,
        );
      }
      const second = await restore("second", [], drillUrl);
      assert.equal(await second.run("consume", "--log", "people"), logs.people);
    }),
);

function openBucket(minio: Minio) {
  const address = { ...minio.address(""), url: `s3://${minio.bucket}` };
  const store = openObjectStore(address, { getEnv: (name) => minio.env[name] });
  return {
    store,
    list: async (prefix: string) =>
      (await Array.fromAsync(listObjects(store, prefix))).map(({ key }) => key),
    [Symbol.dispose]: () => store.close(),
  };
}

async function getPrefix(cluster: Cluster): Promise<string> {
  const { nodes } = JSON.parse(
    await runStorage(cluster, "backup", "status", "--json"),
  );
  return nodes[0].storage.prefix;
}

/** Waits until a restore would read packs, and not only entries. */
async function untilRestorableWithPacks(
  cluster: Cluster,
  bucket: ReturnType<typeof openBucket>,
) {
  const folder = `cluster/${await getPrefix(cluster)}/bases/`;
  await until(
    "a restore point has a manifest",
    async () =>
      (await bucket.list(folder)).some((key) => !key.endsWith("-none")),
  );
  await untilBackedUp(cluster);
}
