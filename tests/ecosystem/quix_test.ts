/** Runs a stateful Quix Streams application with its default client settings. */
import assert from "node:assert/strict";
import { join } from "node:path";
import { until, Workspace } from "../e2e/support/process.ts";
import { KafkaCluster } from "../interop/kafka/cluster.ts";
import { killLeaderThenRestartAll } from "../interop/kafka/disruptions.ts";
import { LineProcess } from "../interop/kafka/load.ts";
import { testWith } from "../support/requirements.ts";
import { installed, pipInstall } from "./support/packages.ts";

const QUIX = installed(
  "quix-3.28.1",
  pipInstall("quixstreams==3.28.1", "confluent-kafka==2.12.2"),
);
const SCRIPT = new URL("quix/count.py", import.meta.url).pathname;

testWith(
  QUIX,
  "Quix Streams counts exactly once through a leader kill and a rolling restart",
  () =>
    Workspace.use(async (workspace) => {
      const cluster = await KafkaCluster.start(workspace, 3);
      const output: string[] = [];
      await using app = new LineProcess(
        "Quix Streams",
        [
          join(QUIX.directory, "bin/python"),
          SCRIPT,
          JSON.stringify(cluster.withCertificate()),
          workspace.path("state"),
        ],
        (words) => output.push(words.join()),
      );
      let sent = 0;
      // The input continues during each wait, so that a transaction is open afterwards.
      const untilProgress = (event: string) => {
        const goal = sent + 1;
        return until(`the count advances after ${event}`, async () => {
          app.assertHealthy();
          await app.send(`${sent++}`);
          return output.length >= goal;
        });
      };
      await untilProgress("the start");
      await killLeaderThenRestartAll(cluster.nodes, untilProgress);
      await until("all records are counted", () => output.length >= sent);
      assert.deepEqual(
        output,
        Array.from({ length: sent }, (_, n) => `${n},${n}`),
      );
    }),
);
