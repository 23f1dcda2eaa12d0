/** Compares the reference of metrics with the scrape of a real agent. */
import assert from "node:assert/strict";
import {
  generateMetricsPage,
  scrapeNewAgent,
} from "../../scripts/gen/metrics_page.ts";

Deno.test("generateMetricsPage() lists every metric of a new agent", async () => {
  const scrape = await scrapeNewAgent();
  const page = generateMetricsPage(scrape);
  assert.deepEqual(
    page.split("## All metrics")[1].match(/(?<=^\| `)\w+/gm),
    scrape.match(/(?<=^# TYPE )\w+/gm),
  );
  assert.match(
    page,
    /`proglog_build_info` \| gauge \| version, runtime \| Always 1/,
  );
});
