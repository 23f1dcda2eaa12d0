/** Runs the copy of the Kafka guide against the official broker. */
import { runPage } from "../../support/transcript.ts";
import type { Migration } from "./migration.ts";

/** Fills the empty source with the guide's data, and copies it to an agent of its own. */
export async function followGuide({ source, sourceAddress }: Migration) {
  const values = Array.from({ length: 300 }, (_, number) => `${number}`);
  for (const [topic, partitions] of [["orders", 3], ["payments", 1]] as const) {
    await source.call("create", { topic, partitions });
    for (let partition = 0; partition < partitions; partition++) {
      await source.call("write", { topic, partition, values });
    }
  }
  const group = { group: "billing", topic: "orders", reset: "earliest" };
  await source.call("consume", { ...group, count: 900 });
  await runPage("docs/kafka_migration.md", {
    before: [
      "proglog certs init",
      "proglog agent --kafka-addr 127.0.0.1:9092 --kafka-defaults &",
    ],
    replacements: { "kafka1:9092": sourceAddress },
    coveredElsewhere: ["leave"],
  });
}
