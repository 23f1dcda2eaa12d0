/**
 * Moves topics and groups with MirrorMaker 2 and the files of examples/kafka, of
 * which only the addresses are changed: to Apache Kafka as in docs/kafka_migration.md,
 * and from it as in docs/reference/kafka_behavior.md.
 */
import assert from "node:assert/strict";
import { join } from "node:path";
import { isDeepStrictEqual } from "node:util";
import { until } from "../e2e/support/process.ts";
import { allOf, testWith } from "../support/requirements.ts";
import { toTestPort, Transcript } from "../support/transcript.ts";
import { startKafkaBroker } from "./jvm/kafka_broker.ts";
import { javaArguments, kafkaJars, mirrorMakerJars } from "./jvm/maven.ts";
import { Clients, HANG_TIMEOUT_MS } from "./migration/clients.ts";
import { confluentKafka } from "./programs.ts";

const MIRROR_JARS = mirrorMakerJars();
const AGENT = "proglog agent --kafka-addr 127.0.0.1:9092 --kafka-defaults";
const TOPICS = ["orders", "scans"];
/** An application's group, and a Connect sink's, which MirrorMaker skips by default. */
const GROUPS = ["billing", "connect-warehouse"];

testWith(
  allOf(confluentKafka(), kafkaJars(), MIRROR_JARS),
  "MirrorMaker moves committed records and groups to Kafka, and from Kafka",
  async () => {
    await using broker = await startKafkaBroker({
      settings: { "group.initial.rebalance.delay.ms": 0 },
    });
    const options = {
      files: {
        "leave.properties": readExample("leave.properties", broker.address),
        "mm2.properties": readExample("mm2.properties", broker.address),
      },
      replacements: {
        "connect-mirror-maker.sh": [
          "java",
          ...javaArguments(`'${MIRROR_JARS.classPath}'`),
          "org.apache.kafka.connect.mirror.MirrorMaker",
        ].join(" "),
      },
      before: [
        "proglog certs init",
        `${AGENT} &`,
        "mv *.properties .proglog && cd .proglog",
        "cat root-client-key.pem root-client.pem > root-keystore.pem",
      ],
      coveredElsewhere: ["copy"],
    };
    await Transcript.use("docs/kafka_migration.md", options, async (shell) => {
      const kafka = new Clients({ "bootstrap.servers": broker.address });
      const proglog = connectToAgent(shell);

      await proglog.call("create", { topic: "orders", partitions: 2 });
      await proglog.call("create", {
        topic: "scans",
        configs: { "max.message.bytes": "5000000" },
      });
      await writeAndConsume(proglog, "first");
      await shell.run("leave");
      await untilMirrored(shell, proglog, kafka);
      await shell.type("kill %2");
      await assertSameRecords(proglog, kafka, ["first"]);
      const { orders } = await kafka.call("configs", { topics: ["orders"] });
      assert.equal(orders["retention.ms"], "-1");
      await writeAndConsume(kafka, "second");

      // The stored connectors would otherwise copy the records in a loop.
      const topics = Object.keys(await kafka.topics())
        .filter((name) => name.endsWith(".internal"));
      await kafka.call("delete", { topics });
      await shell.type("kill %1");
      await shell.type(`${AGENT} --data-dir ~/new &`);
      shell.start("connect-mirror-maker.sh mm2.properties > mirror.log 2>&1");
      await untilMirrored(shell, kafka, proglog);
      await shell.type("kill %4");
      await assertSameRecords(kafka, proglog, ["first", "second"]);
      await writeAndConsume(proglog, "third");
    });
  },
);

function readExample(name: string, kafkaAddress: string): string {
  const file = new URL(`../../examples/kafka/${name}`, import.meta.url);
  return Deno.readTextFileSync(file)
    .replace(/(?<=^kafka.bootstrap.servers = ).*/m, kafkaAddress)
    .replace(/(?<=^proglog.bootstrap.servers = ).*/m, "127.0.0.1:9092");
}

function connectToAgent({ home }: Transcript): Clients {
  const pemFile = (name: string) => join(home, ".proglog", `${name}.pem`);
  return new Clients({
    "bootstrap.servers": `127.0.0.1:${toTestPort(9092)}`,
    "security.protocol": "ssl",
    "ssl.ca.location": pemFile("ca"),
    "ssl.certificate.location": pemFile("root-client"),
    "ssl.key.location": pemFile("root-client-key"),
  });
}

/**
 * Writes an aborted, a committed, a plain and a large record, and asserts that each
 * group reads exactly the new orders.
 */
async function writeAndConsume(clients: Clients, round: string) {
  const write = (value: string, parameters: object) =>
    clients.call("write", { topic: "orders", values: [value], ...parameters });
  await write("aborted", { outcome: "abort" });
  await write(`${round} 0`, { outcome: "commit" });
  await write(`${round} 1`, { partition: 1 });
  await write("scan", { topic: "scans", repeat: 1_000_000 });
  for (const group of GROUPS) {
    const parameters = { group, topic: "orders", count: 2, reset: "earliest" };
    const values = await clients.call("consume", parameters);
    assert.deepEqual(values.sort(), [`${round} 0`, `${round} 1`]);
  }
}

/** Waits until the target has as many records as the source, and its groups have no lag. */
async function untilMirrored(
  shell: Transcript,
  source: Clients,
  target: Clients,
) {
  const counts = Object.fromEntries(
    Object.entries(await source.read(...TOPICS))
      .map(([partition, records]) => [partition, records.length]),
  );
  await until("MirrorMaker has copied the records and groups", async () => {
    assert.ok(!shell.jobs.at(-1)!.hasEnded, "MirrorMaker has exited");
    const groups = await target.groups();
    const hasOffset = (partition: string) =>
      GROUPS.every((group) =>
        groups[group]?.[partition]?.offset === counts[partition]
      );
    return ["orders/0", "orders/1"].every(hasOffset) &&
      "scans" in await target.topics() &&
      isDeepStrictEqual(await target.offsets(TOPICS), counts);
  }, HANG_TIMEOUT_MS).catch(async (cause) => {
    throw new Error(await shell.type("tail -n 60 mirror.log"), { cause });
  });
}

/** Asserts that both sides have the records of the rounds, apart from their offsets. */
async function assertSameRecords(
  source: Clients,
  target: Clients,
  rounds: readonly string[],
) {
  const read = async (clients: Clients) =>
    Object.values(await clients.read(...TOPICS)).map((records) =>
      records.map((record) => ({ ...record, offset: undefined }))
    );
  assert.deepEqual(await read(target), await read(source));
  assert.deepEqual(
    await target.values("orders"),
    [0, 1].flatMap((partition) => rounds.map((name) => `${name} ${partition}`)),
  );
}
