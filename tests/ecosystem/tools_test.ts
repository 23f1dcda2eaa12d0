/** Tests agents with Kafka's own tools, codecs and list of topic settings. */
import assert from "node:assert/strict";
import {
  CREATE_ACLS,
  DESCRIBE_ACLS,
} from "../../net/protocol/kafka/messages/acls.ts";
import { DESCRIBE_QUORUM } from "../../net/protocol/kafka/messages/admin.ts";
import { CREATE_TOPICS } from "../../net/protocol/kafka/messages/topics.ts";
import { Workspace } from "../e2e/support/process.ts";
import { JavaProgram } from "../interop/jvm/java_program.ts";
import { startKafkaBroker } from "../interop/jvm/kafka_broker.ts";
import { kafkaJars } from "../interop/jvm/maven.ts";
import { KafkaCluster } from "../interop/kafka/cluster.ts";
import { agentOptions, withAgent } from "../support/agent_in_process.ts";
import { KAFKA_LOOPBACK, KafkaClient } from "../support/kafka_client.ts";
import { testWith } from "../support/requirements.ts";
import { COMMANDS, MAIN_CLASSES } from "./tools/commands.ts";

const jars = kafkaJars();

function compile(): Promise<JavaProgram> {
  const sources = ["ToolRunner", "StreamsProtocol", "EveryApi"]
    .map((name) => new URL(`tools/${name}.java`, import.meta.url));
  return JavaProgram.compile(jars, ...sources);
}

/** Runs a test against the Kafka port of one agent without TLS. */
function withPlainAgent(
  test: (port: number, workspace: Workspace) => Promise<void>,
): Promise<void> {
  return Workspace.use((workspace) => {
    const options = agentOptions(workspace.path("."), { kind: "insecure" });
    return withAgent(
      { ...options, kafkaAddress: KAFKA_LOOPBACK },
      ({ agent }) => test(agent.kafkaPort!, workspace),
    );
  });
}

/** Runs all commands, and returns their results in order. */
async function runCommands(
  cluster: KafkaCluster,
): Promise<{ status: number; output: string }[]> {
  const { workspace } = cluster.nodes;
  const settings = cluster.withKeystore();
  await Deno.writeTextFile(
    workspace.path("client.properties"),
    Object.entries(settings).map((entry) => entry.join("=")).join("\n"),
  );
  await Deno.writeTextFile(
    workspace.path("offsets.json"),
    JSON.stringify({
      partitions: [{ topic: "orders", partition: 0, offset: 1 }],
    }),
  );
  const connection =
    `--bootstrap-server ${cluster.brokers} --command-config ~/client.properties`;
  const commands = COMMANDS.map(([line]) => {
    const [tool, ...args] = line.replace("@", connection).split(" ").map((
      word,
    ) => word.replace("~", workspace.path(".")));
    return { mainClass: MAIN_CLASSES[tool], args, stdin: "one\ntwo\nthree\n" };
  });
  const { code, stdout, stderr } = await workspace.run([], {
    program: (await compile()).commandLine("ToolRunner", settings),
    stdin: JSON.stringify(commands),
  });
  assert.equal(code, 0, stdout + stderr);
  return stdout.trim().split("\n").map((line) => JSON.parse(line));
}

testWith(
  jars,
  "Kafka's tools work with a cluster over TLS",
  (t) =>
    Workspace.use(async (workspace) => {
      const cluster = await KafkaCluster.start(workspace, 3, {
        args: () => ["--limit=alice:bytes=5000"],
      });
      const results = await runCommands(cluster);
      for (const [index, [line, pattern, status = 0]] of COMMANDS.entries()) {
        await t.step(line, () => {
          const result = results[index];
          // Clients log a warning for each retry.
          assert.match(
            result.output.replace(/^\[.*\] WARN .*\n/gm, ""),
            pattern,
          );
          assert.equal(result.status, status, result.output);
        });
      }
      await t.step(
        "every node describes an ACL as soon as any node has created it",
        async () => {
          await using stack = new AsyncDisposableStack();
          const tls = workspace.readCredentials("root");
          const clients = await Array.fromAsync(
            cluster.ports.values(),
            async (port) => stack.use(await KafkaClient.connect(port, { tls })),
          );
          for (const [index, writer] of clients.entries()) {
            const acl = {
              resourceType: 2,
              resourceName: `t${index}`,
              principal: "User:app",
              host: "*",
              operation: 3,
              permissionType: 3,
            };
            await writer.request(CREATE_ACLS, 3, { creations: [acl] });
            for (const reader of clients) {
              const { resources } = await reader.request(DESCRIBE_ACLS, 3, acl);
              assert.equal(resources.length, 1);
            }
          }
        },
      );
      await t.step(
        "every node reports the progress of all voters",
        async () => {
          for (const port of cluster.ports.values()) {
            await using kafka = await KafkaClient.connect(port, {
              tls: workspace.readCredentials("root"),
            });
            const { topics } = await kafka.request(DESCRIBE_QUORUM, 2, {
              topics: [{ name: "__cluster_metadata", partitions: [{}] }],
            });
            const [{ voters }] = topics[0].partitions;
            assert.equal(voters.filter((it) => it.logEndOffset > 0).length, 3);
          }
        },
      );
    }),
);

testWith(
  jars,
  "every client API gets a response that Kafka's codecs decode",
  () =>
    withPlainAgent(async (port, workspace) => {
      const program = (await compile()).commandLine("EveryApi", {}, `${port}`);
      const { code, stdout, stderr } = await workspace.run([], { program });
      assert.equal(code, 0, stderr.slice(-1_000));
      assert.equal(stdout, "GetTelemetrySubscriptions\nPushTelemetry\n");
    }),
);

testWith(
  jars,
  "a topic accepts every setting of a Kafka topic",
  () =>
    withPlainAgent(async (port) => {
      const create = async (port: number, configs: readonly object[]) => {
        await using kafka = await KafkaClient.connect(port);
        const { topics: [topic] } = await kafka.request(CREATE_TOPICS, 7, {
          topics: [{ name: "orders", configs }],
          timeoutMs: 60_000,
        });
        assert.equal(topic.errorCode, 0, `${topic.errorMessage}`);
        return topic.configs!.map(({ name, value }) => ({ name, value }));
      };
      await using broker = await startKafkaBroker();
      const expected = await create(broker.port, []);
      const actual = await create(port, expected);
      const removedInKafka4 =
        /^message\.(downconversion|format|timestamp\.difference)\./;
      assert.deepEqual(
        new Set(actual.filter(({ name }) => !removedInKafka4.test(name))),
        new Set(expected),
      );
    }),
);
