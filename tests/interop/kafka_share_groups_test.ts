/** Runs the Java client's share consumer (KIP-932) on three agents. */
import { Workspace } from "../e2e/support/process.ts";
import { testWith } from "../support/requirements.ts";
import { JavaProgram } from "./jvm/java_program.ts";
import { kafkaJars } from "./jvm/maven.ts";
import { KafkaCluster } from "./kafka/cluster.ts";
import { flapLeader, killLeader } from "./kafka/disruptions.ts";
import { runShareFailover } from "./share_groups/scenario.ts";

const JARS = kafkaJars();
const SOURCE = new URL("share_groups/ShareWorker.java", import.meta.url);

testWith(
  JARS,
  "Java share consumers receive each record until it is accepted or dead, through kills and transfers of the leader",
  () =>
    Workspace.use(async (workspace) => {
      const program = await JavaProgram.compile(JARS, SOURCE);
      const cluster = await KafkaCluster.start(workspace, 3);
      await runShareFailover(cluster, {
        commandLine: program.commandLine("ShareWorker", cluster.withKeystore()),
        async disrupt(nodes, untilProgress) {
          await killLeader(nodes, untilProgress);
          await flapLeader(nodes, untilProgress);
        },
      });
    }),
);
