/** Runs Spring Kafka through a leader kill and a rolling restart, with TLS. */
import assert from "node:assert/strict";
import { clusterClient } from "../e2e/support/cluster_client.ts";
import { until, Workspace } from "../e2e/support/process.ts";
import { JavaProgram } from "../interop/jvm/java_program.ts";
import { mavenJars } from "../interop/jvm/maven.ts";
import { KafkaCluster } from "../interop/kafka/cluster.ts";
import { killLeaderThenRestartAll } from "../interop/kafka/disruptions.ts";
import { LineProcess } from "../interop/kafka/load.ts";
import { startAtEarliest } from "../interop/share_groups/group_settings.ts";
import { testWith } from "../support/requirements.ts";
import { readValues } from "./support/topic_values.ts";

const JARS = mavenJars(["org.springframework.kafka:spring-kafka:4.2.0"]);
const SOURCE = new URL("spring/SpringApp.java", import.meta.url);
const HANG_TIMEOUT_MS = 120_000;

testWith(
  JARS,
  "Spring Kafka processes each record once despite rollbacks and failovers, and loses no dead letter",
  () =>
    Workspace.use(async (workspace) => {
      const program = await JavaProgram.compile(JARS, SOURCE);
      const cluster = await KafkaCluster.start(workspace, 3);
      await cluster.nodes.run("topics", "create", "input", "--partitions=1");
      {
        await using kafka = await cluster.connect();
        await startAtEarliest(kafka, ["share"]);
      }
      const shared = new Set<string>();
      const copied = new Set<string>();
      const dead = new Set<string>();
      let sentCount = 0;
      await using app = new LineProcess(
        "Spring",
        program.commandLine("SpringApp", cluster.withKeystore()),
        ([event, value]) => {
          if (event === "copied") copied.add(value);
          if (event === "shared") shared.add(value);
          if (event === "dead") dead.add(value);
          if (event === "sent") sentCount = Number(value);
        },
      );
      const waitUntil = (what: string, condition: () => boolean) =>
        until(what, () => {
          app.assertHealthy();
          return condition();
        }, HANG_TIMEOUT_MS);

      await waitUntil(
        "all listeners run",
        () => copied.size > 0 && dead.size > 0 && shared.size > 0,
      );
      await killLeaderThenRestartAll(cluster.nodes, (event) => {
        const target = copied.size + 10;
        const sharedTarget = shared.size + 10;
        return waitUntil(
          `Spring resumes after ${event}`,
          () => copied.size >= target && shared.size >= sharedTarget,
        );
      });
      await app.send("stop");
      await waitUntil("the input ends", () => sentCount > 0);
      const sent = Array.from({ length: sentCount }, (_, n) => `${n}`).sort();
      const invalid = sent.filter((value) => value.endsWith("0"));
      await waitUntil(
        "all input is processed",
        () => copied.size >= sentCount && dead.size >= invalid.length,
      );
      await using client = clusterClient(cluster.nodes);
      const listQueues = () => Array.fromAsync(client.queues.list());
      await until(
        "the share group has acknowledged all input",
        async () => (await listQueues()).every(({ open }) => open === 0),
      );
      await app.finish();

      const rejected = sent.filter((value) => value.endsWith("5"));
      assert.deepEqual(shared, new Set(sent).difference(new Set(rejected)));
      assert.equal(
        (await listQueues()).reduce((sum, { dead }) => sum + dead, 0),
        rejected.length,
      );
      assert.deepEqual((await readValues(cluster, "output")).sort(), sent);
      // Retry topics are not transactional, so they deliver at least once.
      assert.deepEqual(
        new Set(await readValues(cluster, "input-dlt")),
        new Set(invalid),
      );
    }),
);
