/** Tests `proglog backup restore URL --topic` on an archive whose earlier states are damaged. */
import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { waitFor } from "../../../combinations/support/wait.ts";
import { listObjectPaths } from "../../../support/archive_objects.ts";
import { TestCluster } from "../../support/cluster.ts";

/** Restores a deleted topic after `damage` has changed every restore point but the last. */
async function restoreAfter(
  damage: (bytes: Uint8Array) => Uint8Array,
): Promise<string> {
  await using cluster = await TestCluster.start();
  const { client } = cluster;
  const run = async (line: string): Promise<string> => {
    const { code, err } = await cluster.run(line.split(" "));
    assert.equal(code, 0, err);
    return err;
  };
  const directory = `${cluster.directory}/archive`;
  Deno.mkdirSync(directory);
  await run(`backup enable --archive file://${directory}`);
  await run("backup set --backup-every 1s");
  const prefix = `${directory}/${(await client.status()).clusterId}`;
  const listPoints = (): string[] => listObjectPaths(`${prefix}/bases`);
  await waitFor(() => "the backup", () => existsSync(`${prefix}/bases`));
  await cluster.create("pay", "a");
  await cluster.create("filler");
  for (const value of ["b", "c", "d"]) {
    await client.produce(value, { log: "pay" });
    // A new restore point is due only after enough entries.
    await client.produce("x".repeat(500_000), { log: "filler" });
    const count = listPoints().length;
    await run("cluster pack");
    await waitFor(() => "a restore point", () => listPoints().length > count);
  }
  for (const path of listPoints().slice(0, -1)) {
    Deno.writeFileSync(path, damage(Deno.readFileSync(path)));
  }
  await run("topics delete pay --yes");
  const err = await run(`backup restore file://${directory} --topic pay`);
  assert.deepEqual(await cluster.values("pay"), ["a", "b", "c", "d"]);
  return err;
}

const DAMAGES: Record<string, (bytes: Uint8Array) => Uint8Array> = {
  corrupt: (bytes) =>
    bytes.with(bytes.length >> 1, bytes[bytes.length >> 1]! ^ 1),
  truncated: (bytes) => bytes.subarray(0, bytes.length >> 1),
};

for (const [kind, damage] of Object.entries(DAMAGES)) {
  Deno.test(`restore URL --topic warns that ${kind} restore points may hide an earlier topic`, async () => {
    assert.match(
      await restoreAfter(damage),
      /warning: .* earlier topic .*"pay"/,
    );
  });
}

Deno.test("restore URL --topic does not warn at the start of an intact archive", async () => {
  assert.doesNotMatch(await restoreAfter((bytes) => bytes), /warning/);
});
