// Tests how the commands show hidden space, and erase the results of jobs.

import assert from "node:assert/strict";
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { checkHiddenSpace } from "../../../../cli/commands/monitor/hidden_space.ts";
import { TestCluster } from "../../support/cluster.ts";

/** Reports whether a file below a directory contains a text. */
function isOnDisk(directory: string, text: string): boolean {
  return readdirSync(directory, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile() && entry.name !== "reserve")
    .some(({ parentPath, name }) =>
      readFileSync(join(parentPath, name)).includes(text)
    );
}

Deno.test("listings and doctor show hidden space, and the printed remedy erases results", async () => {
  await using cluster = await TestCluster.start();
  await using client = await cluster.connect();
  const run = async (line: string): Promise<string> => {
    const { code, out, err } = await cluster.run(line.split(" "));
    assert.equal(code, 0, err);
    return out;
  };
  const queue = client.queue("mail");
  const worker = queue.work(() => "secret".padEnd(250_000, "."));
  for (let id = 0; id < 6; id++) await queue.add(0, { id });
  for (let id = 0; id < 6; id++) await queue.waitFor(id);
  await worker.close();
  assert.match(await run("topics list"), /HIDDEN[^]*mail .* 1\.5 MB/);
  assert.match(await run("topics describe mail"), /hidden +1\.5 MB/);
  assert.match(await run("topics list --json"), /"hidden_bytes": ?15\d{5}/);

  await run("topics trim mail --erase-result-of 0 --yes");
  assert.equal((await queue.get(0)).result, undefined);
  for (const flag of ["--dry-run", "--yes"]) {
    const out = await run(
      `topics trim mail --before 2 --erase-results ${flag}`,
    );
    assert.match(out, /deleted? 2 records[^]*erased? the results/);
    assert.doesNotMatch(out, /remain until they expire|no records are deleted/);
  }
  assert.equal((await queue.get(1)).result, undefined);
  assert.match((await queue.get(2)).result, /^secret/);
  assert.match(await run("topics trim mail --before 3 --yes"), /jobs remain/);
  assert.equal((await cluster.run(["topics", "trim", "mail"])).code, 2);

  const check = (diskFreeBytes: bigint) =>
    checkHiddenSpace(
      { leader: "a", nodes: [{ status: { diskFreeBytes } }] },
      { addrs: [cluster.address], timeoutMs: 30_000 },
    );
  assert.deepEqual(await check(1n << 30n), []);
  const [{ observation, remedy }] = await check(0n);
  assert.match(observation, /topic mail has 1\.5 MB of hidden space/);
  assert.ok(isOnDisk(cluster.directory, "secret"));
  await run(`${/`proglog (.*)`/.exec(remedy)[1]} --yes`);
  assert.equal((await queue.get(5)).result, undefined);
  assert.match(await run("cluster pack"), /results and errors .* remain/);
  // Packs are compressed, so their size shows that they hold no result.
  assert.ok(!isOnDisk(cluster.directory, "secret"));
  const { hiddenBytes } = await client.topics.describe("mail");
  assert.ok(hiddenBytes < 10_000, `${hiddenBytes}`);
});
