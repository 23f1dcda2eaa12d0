/** Tests the report of `proglog queues retry` for the dead jobs that it appends. */
import assert from "node:assert/strict";
import { HOUR_MS } from "../../../../core/timing/time.ts";
import { TestCluster } from "../../support/cluster.ts";

const MIB = 2 ** 20;
const QUEUE = { log: "mail", queue: "workers" };

/** Starts a cluster with a small dead job and one of `sizeBytes`, and a second queue. */
async function startWithDeadJobs(
  sizeBytes: number,
): Promise<TestCluster> {
  const cluster = await TestCluster.start({
    recordBytesMax: 8 * MIB,
    messageBytesMax: 16 * MIB,
    segmentBytesMax: 64 * MIB,
  });
  const { client } = cluster;
  await cluster.create("mail", "small", "x".repeat(sizeBytes));
  await client.queues.put(QUEUE);
  await client.queues.put({ ...QUEUE, queue: "other" });
  await client.queues.discardJobs({ ...QUEUE, offsets: [0, 1] });
  await client.queues.job({ ...QUEUE, offset: 1, waitMs: HOUR_MS });
  return cluster;
}

const CASES = [
  {
    name: "a job that is too large for the store",
    sizeBytes: 5 * MIB,
    appendedCount: 1,
  },
  {
    name: "no job that fits into the store",
    sizeBytes: 1,
    appendedCount: 0,
  },
] as const;

for (const { name, appendedCount, sizeBytes } of CASES) {
  Deno.test(`queues retry counts as appended ${name}`, async () => {
    await using cluster = await startWithDeadJobs(sizeBytes);
    for (const flag of ["--dry-run", "--yes"]) {
      const line = `queues retry mail --queue workers --all dead ${flag}`;
      const { code, out, err } = await cluster.run(line.split(" "));
      assert.equal(code, 0, err);
      const count = (effect: string): number =>
        Number(new RegExp(`(\\d+) dead jobs?: ${effect}`).exec(out)?.[1] ?? 0);
      assert.equal(count("appended"), appendedCount, out);
      assert.equal(count("due now"), 2 - appendedCount, out);
      assert.equal(out.includes("other queues"), appendedCount > 0, out);
    }
    const { nextOffset } = await cluster.client.logs.describe("mail");
    assert.equal(nextOffset, 2 + appendedCount);
  });
}
