/** Tests `proglog consume --until` on records that a wrong clock has put in the future. */
import assert from "node:assert/strict";
import { until } from "../../../e2e/support/process.ts";
import { TestCluster } from "../../support/cluster.ts";

Deno.test("consume --until reads past a record of a clock that was ahead", async () => {
  await using cluster = await TestCluster.start();
  const run = async (line: string): Promise<string> => {
    const { code, out, err } = await cluster.run(line.split(" "));
    assert.equal(code, 0, err);
    return out.split("\n").filter(Boolean).sort().join(" ");
  };
  const produce = async (value: string, partition: number): Promise<void> => {
    await run(`produce --topic pay --partition ${partition} ${value}`);
    await run(`produce --topic single ${value}`);
  };
  await run("topics create pay -p 2");
  await run("topics create single");
  await produce("a", 0);
  {
    using cleanup = new DisposableStack();
    const { now } = Date;
    Date.now = () => now() + 45 * 86_400_000;
    cleanup.defer(() => Date.now = now);
    await produce("b", 0);
  }
  await produce("c", 0);
  await produce("d", 1);
  const timeMs = Date.now() + 2;
  await until("the time has passed", () => Date.now() > timeMs + 2);
  await produce("e", 1);

  const time = new Date(timeMs).toISOString();
  for (const source of ["--topic pay", "--log single"]) {
    for (const mode of ["", " --follow"]) {
      assert.equal(
        await run(`consume ${source} --until ${time}${mode}`),
        "a b c d",
      );
    }
    assert.equal(await run(`consume ${source} --since ${time}`), "e");
    const soon = new Date(Date.now() + 300).toISOString();
    assert.equal(
      await run(`consume ${source} --until ${soon} --follow`),
      "a b c d e",
    );
  }
});

Deno.test("consume warns if --until is before --since", async () => {
  await using cluster = await TestCluster.start();
  await cluster.create("pay", "a");
  const run = (times: string) =>
    cluster.run(`consume -t pay ${times}`.split(" "));
  const { code, out, err } = await run("--since 1h --until 2h");
  assert.deepEqual([code, out], [0, ""]);
  assert.match(err, /--until is before the start/);
  assert.equal((await run("--since 2h --until 1h")).err, "");
});
