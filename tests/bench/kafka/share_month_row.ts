/** The row that sends the records of a month through a share group, at full speed. */
import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import type { ProglogClient } from "../../../net/client/mod.ts";
import type { Cluster } from "../../e2e/support/cluster.ts";
import { until } from "../../e2e/support/process.ts";
import { JavaProgram } from "../../interop/jvm/java_program.ts";
import { kafkaJars } from "../../interop/jvm/maven.ts";
import { KafkaCluster } from "../../interop/kafka/cluster.ts";
import { LineProcess } from "../../interop/kafka/load.ts";
import { startAtEarliest } from "../../interop/share_groups/group_settings.ts";
import {
  connect,
  formatNumber,
  MIB,
  type RowContext,
  timeSeconds,
  watchMemory,
} from "../storage/row.ts";

const SOURCE = new URL("ShareMonth.java", import.meta.url);
const DAYS = 30;
/** The records of a day, at 10 a second. */
const DAY_RECORDS = 10 * 86_400;
const DAY_TIMEOUT_MS = 300_000;
/** One record in this many becomes a dead letter. */
const DEAD_PERIOD = 10_000;
/** The settings of the topic, which keep the records of more than a day. */
const TOPIC = {
  partitionCount: 3,
  configs: { "retention.bytes": `${64 * MIB}` },
};

/**
 * Reports the leader's memory and replicated state for each day, so that growth shows.
 * All nodes are killed before the last day.
 */
export async function measureShareMonth(
  { workspace, scale, report }: RowContext,
): Promise<void> {
  const program = await JavaProgram.compile(kafkaJars(), SOURCE);
  const cluster = await KafkaCluster.start(workspace, 3);
  const { nodes } = cluster;
  await using client = connect(nodes);
  await client.topics.create("jobs", TOPIC);
  {
    await using kafka = await cluster.connect();
    await startAtEarliest(kafka, ["workers"]);
  }
  let decidedCount = 0;
  await using load = new LineProcess(
    "ShareMonth",
    // Without the optimizing compiler, TLS takes most of the CPU time.
    program.commandLine("ShareMonth", cluster.withKeystore(), `${DEAD_PERIOD}`)
      .filter((argument) => !argument.includes("TieredStopAtLevel")),
    ([count]) => decidedCount = Number(count),
  );
  const count = Math.ceil(DAY_RECORDS * scale);
  const runDay = async (day: number) => {
    await load.send(`${count}`);
    await until(`the records of day ${day} are accepted or dead`, async () => {
      load.assertHealthy();
      if (decidedCount < day * count) return false;
      const queues = await Array.fromAsync(client.queues.list());
      return queues.every(({ open }) => open === 0);
    }, DAY_TIMEOUT_MS);
  };
  for (let day = 1; day <= DAYS; day++) {
    if (day === DAYS) await killAndRestart(nodes);
    const leader = await nodes.leader();
    let rate = 0;
    const { peakMib } = await watchMemory(nodes.agent(leader), async () => {
      rate = count / await timeSeconds(() => runDay(day));
    });
    report({
      work: `peak memory of the leader ${leader} on day ${day}`,
      value: peakMib,
      unit: "MiB",
      note: `${formatNumber(rate)}/s; ${describeCheckpoint(nodes, leader)}`,
    });
  }
  await load.finish();
  await checkDeadLetters(client, DAYS * count);
  report({ work: "records accepted or dead", value: decidedCount, unit: "" });
}

async function killAndRestart(nodes: Cluster): Promise<void> {
  for (const name of nodes.names) await nodes.agent(name).stop("SIGKILL");
  await Promise.all(nodes.names.map((name) => nodes.launch(name)));
}

function describeCheckpoint(nodes: Cluster, name: string): string {
  const path = `${nodes.dataDirectory(name)}/groups/0/checkpoint`;
  return existsSync(path)
    ? `checkpoint of ${formatNumber(Deno.statSync(path).size)} bytes`
    : "no checkpoint";
}

/** Checks that each failing record, and no other, has exactly one dead letter. */
async function checkDeadLetters(
  client: ProglogClient,
  recordCount: number,
): Promise<void> {
  const numbers: number[] = [];
  for await (const { deadLog } of client.queues.list()) {
    if (deadLog === undefined) continue;
    for await (const { key } of client.records({ log: deadLog })) {
      numbers.push(Number(new TextDecoder().decode(key)));
    }
  }
  const length = Math.ceil(recordCount / DEAD_PERIOD);
  assert.deepEqual(
    numbers.sort((a, b) => a - b),
    Array.from({ length }, (_, n) => n * DEAD_PERIOD),
  );
}
