/** Tests the description of a topic that was restored from a backup. */
import assert from "node:assert/strict";
import { TestCluster } from "../../support/cluster.ts";

Deno.test("topics describe explains the origin of a restored topic instead of its label", async () => {
  await using cluster = await TestCluster.start();
  const run = async (line: string): Promise<string> => {
    const { code, out, err } = await cluster.run(line.split(" "));
    assert.equal(code, 0, err);
    return out;
  };
  await cluster.create("pay", "a", "b", "c");
  await run(`backup take ${cluster.directory}/f`);
  await run(`backup restore ${cluster.directory}/f --topic pay=copy`);
  for (const line of ["topics describe copy", "topics describe copy -p 0"]) {
    const text = await run(line);
    assert.match(text, /^restored .* backup.* offset 2$/m);
    assert.doesNotMatch(text, /restored-from/);
  }
  assert.doesNotMatch(await run("topics describe pay"), /restored/);
  await run("topics grow copy --partitions 2 --yes");
  assert.match(await run("topics describe copy"), /^restored +from a backup$/m);
});
