/**
 * Takes docs/images/console.png: the Overview page of three nodes on loopback, with
 * sample data and traffic. Run it with `deno task screenshots`.
 */
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import type { Cluster } from "./support/cluster.ts";
import { withConsole } from "./support/console_page.ts";
import { addSampleData, connect } from "./support/console_sample.ts";

const IMAGE_PATH = join(import.meta.dirname!, "../../docs/images/console.png");
/** The duration of the traffic, which the charts show. */
const TRAFFIC_MS = 60_000;
const BATCH_INTERVAL_MS = 100;

await withConsole(async ({ page, cluster }) => {
  await addSampleData(cluster);
  await page.emulateMedia({ colorScheme: "light" });
  await page.setViewportSize({ width: 1280, height: 900 });
  await produceTraffic(cluster);
  await page.getByText("All 3 nodes are up").waitFor();
  await page.screenshot({ path: IMAGE_PATH, fullPage: true });
  console.log(`Wrote ${IMAGE_PATH}`);
});

/** Appends to two topics at a rate that rises and falls. */
async function produceTraffic(cluster: Cluster): Promise<void> {
  await using client = connect(cluster);
  const createRecords = (length: number) =>
    Array.from({ length }, (_, n) => JSON.stringify({ order: n, total: 30 }));
  const startedMs = performance.now();
  for (let step = 0; performance.now() - startedMs < TRAFFIC_MS; step++) {
    const count = Math.round(120 + 40 * Math.sin(step / 30));
    await Promise.all([
      client.produce(createRecords(count), { log: "orders" }),
      client.produce(createRecords(count / 4), { log: "payments" }),
      sleep(BATCH_INTERVAL_MS),
    ]);
  }
}
