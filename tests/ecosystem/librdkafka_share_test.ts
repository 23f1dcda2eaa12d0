/** Runs the share consumer of librdkafka, which is a preview, through its Python client. */
import { join } from "node:path";
import { Workspace } from "../e2e/support/process.ts";
import { KafkaCluster } from "../interop/kafka/cluster.ts";
import { killLeaderThenRestartAll } from "../interop/kafka/disruptions.ts";
import { runShareFailover } from "../interop/share_groups/scenario.ts";
import { testWith } from "../support/requirements.ts";
import { installed, pipInstall } from "./support/packages.ts";

const CLIENT = installed(
  "confluent-kafka-2.16.2",
  pipInstall("confluent-kafka==2.16.2"),
);
const SCRIPT = new URL("librdkafka/share_worker.py", import.meta.url).pathname;

testWith(
  CLIENT,
  "librdkafka's share consumers receive each record until it is accepted or dead, through kills and a rolling restart",
  () =>
    Workspace.use(async (workspace) => {
      const cluster = await KafkaCluster.start(workspace, 3);
      await runShareFailover(cluster, {
        commandLine: [
          join(CLIENT.directory, "bin/python"),
          SCRIPT,
          JSON.stringify(cluster.withCertificate()),
        ],
        disrupt: killLeaderThenRestartAll,
      });
    }),
);
