/**
 * Moves a topic and a consumer group with MirrorMaker 2: to a real Kafka broker as in
 * docs/compatibility.md, and from one as in docs/kafka.md.
 */
import assert from "node:assert/strict";
import { until } from "../e2e/support/process.ts";
import { startKafkaBroker } from "../interop/jvm/kafka_broker.ts";
import { javaArguments, kafkaJars, mavenJars } from "../interop/jvm/maven.ts";
import { kcat } from "../interop/programs.ts";
import { allOf, testWith } from "../support/requirements.ts";
import { Transcript } from "../support/transcript.ts";

const MIRROR_JARS = mavenJars(
  ["connect-mirror", "connect-runtime"]
    .map((name) => `org.apache.kafka:${name}:3.9.1`),
);
const REQUIREMENTS = allOf(kcat(), kafkaJars(), MIRROR_JARS);
const EXAMPLE = new URL("../../examples/kafka/mm2.properties", import.meta.url);
/** The deadline for a copy, which only detects a hang. */
const COPY_TIMEOUT_MS = 300_000;

const KCAT_FOR_PROGLOG = "kcat -q -b 127.0.0.1:9092 -X security.protocol=SSL " +
  "-X ssl.ca.location=ca.pem -X ssl.certificate.location=root-client.pem " +
  "-X ssl.key.location=root-client-key.pem";
const READ_ALL = `-C -e -t orders -f '%p %k %h %s %T\\n' | sort`;

function javaCommand(classPath: string, mainClass: string): string {
  return ["java", ...javaArguments(`'${classPath}'`), mainClass].join(" ");
}

testWith(
  REQUIREMENTS,
  "MirrorMaker moves records and a group to Kafka, and from Kafka",
  async () => {
    await using broker = await startKafkaBroker();
    const kafka = `kcat -q -b ${broker.address}`;
    const properties = Deno.readTextFileSync(EXAMPLE)
      .replace(/(?<=^kafka.bootstrap.servers = ).*/m, broker.address)
      .replace(/(?<=^proglog.bootstrap.servers = ).*/m, "127.0.0.1:9092");
    const options = {
      files: { "mm2.properties": properties },
      replacements: {
        "connect-mirror-maker.sh": javaCommand(
          MIRROR_JARS.classPath,
          "org.apache.kafka.connect.mirror.MirrorMaker",
        ),
      },
      before: [
        "proglog certs init",
        "proglog agent --kafka-addr 127.0.0.1:9092 &",
        "mv mm2.properties .proglog && cd .proglog",
        "cat root-client-key.pem root-client.pem > root-keystore.pem",
      ],
    };
    await Transcript.use("docs/compatibility.md", options, async (shell) => {
      await shell.type("proglog topics create orders --partitions 2");
      const write = (kcat: string, partition: number, line: string) =>
        shell.type(
          `echo ${line} | ${kcat} -P -t orders -p ${partition} -K : -H h=1`,
        );
      const readAsGroup = (kcat: string, count: number) =>
        shell.type(
          `${kcat} -X auto.offset.reset=earliest -c ${count} -G billing orders`,
        );
      const untilPrints = (command: string, pattern: RegExp) =>
        until(
          `${command} prints ${pattern}`,
          async () => pattern.test(await shell.type(`${command} || true`)),
          COPY_TIMEOUT_MS,
        );
      await write(KCAT_FOR_PROGLOG, 0, "ada:plums");
      await write(KCAT_FOR_PROGLOG, 0, "bob:figs");
      await write(KCAT_FOR_PROGLOG, 1, "eve:pears");
      await readAsGroup(KCAT_FOR_PROGLOG, 3);

      await shell.run("leave");
      const describeGroup = javaCommand(
        kafkaJars().classPath,
        "org.apache.kafka.tools.consumer.group.ConsumerGroupCommand",
      ) + ` --bootstrap-server ${broker.address} --describe --group billing`;
      await untilPrints(
        describeGroup,
        /^(?=[^]*orders +0 +2 +2 +0 )(?=[^]*orders +1 +1 +1 +0 )/,
      );
      await shell.type("kill %2");
      const copied = await shell.type(`${kafka} ${READ_ALL}`);
      assert.equal(
        copied.replace(/ \d+$/gm, ""),
        "0 ada h=1 plums\n0 bob h=1 figs\n1 eve h=1 pears\n",
      );
      assert.equal(copied, await shell.type(`${KCAT_FOR_PROGLOG} ${READ_ALL}`));
      await write(kafka, 0, "ada:dates");
      assert.equal(await readAsGroup(kafka, 1), "dates\n");

      // The stored connectors would otherwise copy the records in a loop.
      await shell.type(
        javaCommand(
          kafkaJars().classPath,
          "org.apache.kafka.tools.TopicCommand",
        ) +
          ` --bootstrap-server ${broker.address} --delete --topic '.*[.]internal'`,
      );

      // The steps of docs/kafka.md, into a new cluster.
      await shell.type("kill %1");
      await shell.type(
        "proglog agent --data-dir ~/new --kafka-addr 127.0.0.1:9092 --kafka-defaults &",
      );
      shell.start("connect-mirror-maker.sh mm2.properties");
      await untilPrints(
        "proglog groups describe billing",
        /^orders +0 +3 +3 +0\b[^]*^orders +1 +1 +1 +0\b/m,
      );
      await shell.type("kill %4");
      assert.equal(
        await shell.type(`${KCAT_FOR_PROGLOG} ${READ_ALL}`),
        await shell.type(`${kafka} ${READ_ALL}`),
      );
      await write(KCAT_FOR_PROGLOG, 1, "eve:limes");
      assert.equal(await readAsGroup(KCAT_FOR_PROGLOG, 1), "limes\n");
    });
  },
);
