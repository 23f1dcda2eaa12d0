/** Tests the Kafka listener of real agents with client libraries, over TLS. */
import assert from "node:assert/strict";
import { join } from "node:path";
import { Workspace } from "../e2e/support/process.ts";
import { testWith } from "../support/requirements.ts";
import { KafkaCluster } from "./kafka/cluster.ts";
import {
  confluentKafka,
  INTEROP_DIRECTORY,
  kafkaJs,
  PYTHON,
  runChecks,
} from "./programs.ts";

testWith(
  confluentKafka(),
  "confluent-kafka produces, consumes and administers topics and groups",
  (context) =>
    Workspace.use(async (workspace) => {
      const cluster = await KafkaCluster.start(workspace, 1);
      const script = join(INTEROP_DIRECTORY, "kafka/confluent_checks.py");
      await runChecks(context, PYTHON, {
        args: [script, cluster.toScriptArgument()],
      });
    }),
);

testWith(
  confluentKafka(),
  "confluent-kafka reads a partition that it was assigned during a change of leader",
  () =>
    Workspace.use(async (workspace) => {
      const cluster = await KafkaCluster.start(workspace, 3);
      const script = join(INTEROP_DIRECTORY, "kafka/former_coordinator.py");
      const { stdout, stderr } = await new Deno.Command(PYTHON, {
        args: [script, cluster.toScriptArgument()],
      }).output();
      const decoder = new TextDecoder();
      assert.equal(decoder.decode(stdout), "unread\n", decoder.decode(stderr));
    }),
);

const KAFKAJS = kafkaJs();

testWith(
  KAFKAJS,
  "kafkajs produces, consumes and administers topics and groups on three nodes",
  (context) =>
    Workspace.use(async (workspace) => {
      const cluster = await KafkaCluster.start(workspace, 3);
      const script = join(INTEROP_DIRECTORY, "kafka/kafkajs_checks.cjs");
      await runChecks(context, "node", {
        args: [script, cluster.toScriptArgument()],
        env: { ...KAFKAJS.env, KAFKAJS_NO_PARTITIONER_WARNING: "1" },
      });
    }),
);
