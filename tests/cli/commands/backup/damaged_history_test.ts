/** Tests `proglog backup restore URL --topic` on an archive whose earlier states are damaged. */
import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { waitFor } from "../../../combinations/support/wait.ts";
import { TestCluster } from "../../support/cluster.ts";

Deno.test("restore URL --topic ignores the damage of states that it does not need", async () => {
  await using cluster = await TestCluster.start();
  const { client } = cluster;
  const run = async (line: string): Promise<void> => {
    const { code, err } = await cluster.run(line.split(" "));
    assert.equal(code, 0, err);
  };
  const directory = `${cluster.directory}/archive`;
  Deno.mkdirSync(directory);
  await run(`backup enable --archive file://${directory}`);
  await run("backup set --backup-every 1s");
  const prefix = `${directory}/${(await client.status()).clusterId}`;
  const listPoints = (): string[] =>
    [...Deno.readDirSync(`${prefix}/bases`)]
      .map(({ name }) => `${prefix}/bases/${name}`).sort();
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
    const bytes = Deno.readFileSync(path);
    bytes[bytes.length >> 1]! ^= 1;
    Deno.writeFileSync(path, bytes);
  }
  await run("topics delete pay --yes");
  await run(`backup restore file://${directory} --topic pay`);
  assert.deepEqual(await cluster.values("pay"), ["a", "b", "c", "d"]);
});
