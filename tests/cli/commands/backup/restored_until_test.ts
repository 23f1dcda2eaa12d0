/** Tests the selection of restored records by a time before their restore. */
import assert from "node:assert/strict";
import { until } from "../../../e2e/support/process.ts";
import { TestCluster } from "../../support/cluster.ts";

Deno.test("consume --until selects the restored records that --since omits", async () => {
  await using cluster = await TestCluster.start();
  const run = async (line: string): Promise<string> => {
    const { code, out, err } = await cluster.run(line.split(" "));
    assert.equal(code, 0, err);
    return out.split("\n").filter(Boolean).sort().join(" ");
  };
  const markTime = async (): Promise<string> => {
    const timeMs = Date.now() + 2;
    await until("the time has passed", () => Date.now() > timeMs + 2);
    return new Date(timeMs).toISOString();
  };
  await run("topics create pay -p 3");
  await run("topics create single");
  const times: string[] = [];
  for (const value of ["a", "b", "c"]) {
    // Partition 0 stays empty.
    await run(`produce --topic pay --partition 1 ${value}1`);
    await run(`produce --topic pay --partition 2 ${value}2`);
    await run(`produce --topic single ${value}`);
    times.push(await markTime());
  }
  await run(`backup take ${cluster.directory}/f`);
  await run("topics delete pay single --yes");
  await run(`backup restore ${cluster.directory}/f --topic pay,single`);
  await run("produce --topic pay --partition 1 new");
  await run("produce --topic single new");

  const [a, b, c] = times;
  for (
    const [options, expected] of [
      [`--topic pay --until ${a}`, "a1 a2"],
      [`--topic pay --until ${a} --follow`, "a1 a2"],
      [`--topic pay --until ${c}`, "a1 a2 b1 b2 c1 c2"],
      [`--topic pay --since ${a} --until ${b}`, "b1 b2"],
      [`--topic pay --since ${b} --until ${a}`, ""],
      [`--topic pay --partition 2 --until ${b}`, "a2 b2"],
      ["--topic pay --until 2020-01-01T00:00:00Z", ""],
      [`--log single --until ${b} --follow`, "a b"],
      [`--log single --since ${b} --until ${c}`, "c"],
      [`--log single --until ${await markTime()}`, "a b c new"],
    ]
  ) assert.equal(await run(`consume ${options}`), expected, options);
  assert.equal(await run(`consume --topic pay --until ${c} -n 1`), "a1");
});

Deno.test("consume --until reads past a restored record with a later timestamp", async () => {
  await using cluster = await TestCluster.start();
  const run = (line: string) => cluster.run(line.split(" "));
  await cluster.create("pay");
  const records = [1_000, 9_000, 2_000].map((timestampMs) => (
    { value: `${timestampMs}`, timestampMs }
  ));
  await cluster.client.produce(records, { log: "pay" });
  await run(`backup take ${cluster.directory}/f`);
  await run(`backup restore ${cluster.directory}/f --topic pay=copy`);
  const { out, err } = await run(
    "consume -t copy --until 1970-01-01T00:00:05Z",
  );
  assert.equal(out, "1000\n2000\n");
  assert.match(err, /topic copy was restored at .* timestamps/);
  assert.match((await run("consume -t copy --since 1h")).err, /timestamps/);
});
