// deno-lint-ignore-file no-console
/**
 * Measures the throughput of one client with 256 requests in flight, spread
 * over 1 to 1,000 logs on real agents with mutual TLS.
 */
import assert from "node:assert/strict";
import { createClient, RecordBuilder } from "../../net/client/mod.ts";
import { Cluster } from "../e2e/support/cluster.ts";
import { Workspace } from "../e2e/support/process.ts";
import { verifyGrowth } from "./verify.ts";

const VALUE_BYTES = 128;
const IN_FLIGHT = 256;
const CREATE_CONCURRENCY = 64;
const ROUNDS = 3;
const LOG_COUNTS = [1, 10, 100, 1_000];
const CREATED_COUNT = 10_000;

/**
 * Runs the benchmark on a cluster of `nodes` agents, for `seconds` per case and
 * round.
 */
export function benchAgents(nodes: number, seconds: number): Promise<void> {
  return Workspace.use(async (workspace) => {
    const cluster = await Cluster.start(workspace, { count: nodes });
    const file = (name: string) => workspace.path(`config/${name}.pem`);
    await using client = createClient({
      addrs: cluster.names.map((name) =>
        `127.0.0.1:${cluster.agent(name).rpcPort}`
      ),
      tls: {
        certFile: file("root-client"),
        keyFile: file("root-client-key"),
        caFile: file("ca"),
      },
    });
    const names = Array.from({ length: CREATED_COUNT }, (_, n) => `bench/${n}`);
    const createdMs = performance.now();
    await inFlight(CREATE_CONCURRENCY, async (first) => {
      for (let n = first; n < names.length; n += CREATE_CONCURRENCY) {
        await client.logs.create(names[n] ?? "");
      }
    });
    const tookMs = performance.now() - createdMs;
    const builder = new RecordBuilder();
    builder.add({ value: new Uint8Array(VALUE_BYTES).fill(0x61) });
    const batch = builder.take();
    let acknowledged = 0;
    const rateOver = async (logs: number) => {
      const endMs = performance.now() + seconds * 1_000;
      let count = 0;
      await inFlight(IN_FLIGHT, async (first) => {
        for (let n = first; performance.now() < endMs; n += IN_FLIGHT) {
          await client.produce(batch, { log: names[n % logs] ?? "" });
          count += 1;
        }
      });
      acknowledged += count;
      return count / seconds;
    };
    await rateOver(1);
    const sums = new Map<number, number>();
    for (let round = 0; round < ROUNDS; round++) {
      for (const logs of LOG_COUNTS) {
        sums.set(logs, (sums.get(logs) ?? 0) + await rateOver(logs));
      }
    }
    const logs = (await Array.fromAsync(client.logs.list()))
      .filter(({ name }) => name.startsWith("bench/"));
    assert.equal(logs.length, CREATED_COUNT, "logs created");
    verifyGrowth({
      before: { records: 0, bytes: 0 },
      after: {
        records: logs.reduce((sum, log) => sum + log.nextOffset, 0),
        bytes: logs.reduce((sum, log) => sum + log.sizeBytes, 0),
      },
      appended: { records: acknowledged, bytes: acknowledged * VALUE_BYTES },
    });
    console.log(
      `${nodes} agent(s), mutual TLS: ${CREATED_COUNT} logs created in ${
        (tookMs / 1_000).toFixed(1)
      } s; 256 in flight over ${
        [...sums].map(([logs, sum]) =>
          `${logs} logs: ${Math.round(sum / ROUNDS)} per second (${
            (sum / (sums.get(1) ?? NaN)).toFixed(2)
          })`
        ).join(", ")
      }`,
    );
  });
}

async function inFlight(
  count: number,
  work: (n: number) => Promise<void>,
): Promise<void> {
  await Promise.all(Array.from({ length: count }, (_, n) => work(n)));
}
