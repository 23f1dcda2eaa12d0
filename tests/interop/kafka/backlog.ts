/** Sends backlogs from producers without idempotence to an agent with a slow disk. */
import assert from "node:assert/strict";
import { join } from "node:path";
import {
  buildFaultyMachine,
  FaultyMachine,
} from "../../campaign/faulty_machine.ts";
import type { Workspace } from "../../e2e/support/process.ts";
import { INTEROP_DIRECTORY, kafkaJs } from "../programs.ts";
import { KafkaCluster } from "./cluster.ts";
import { type LoadArguments, runLoad } from "./load.ts";

/** The size of the value of each record of a backlog. */
export const BACKLOG_RECORD_BYTES = 10_000;

/** The functions that send `count` records with each client library. */
export const SEND_BACKLOG = {
  librdkafka: (args: LoadArguments) => runLoad("backlog", args),
  kafkajs: sendWithKafkaJs,
};

/** The options of `runBacklog`. */
export interface BacklogOptions {
  /** Minimum duration of each sync. */
  readonly syncMs: number;
  /** The number of records that each library sends, to a topic of its own. */
  readonly counts: Partial<Record<keyof typeof SEND_BACKLOG, number>>;
}

/** Sends the backlogs, and throws unless each record is stored once and in order. */
export async function runBacklog(
  workspace: Workspace,
  { syncMs, counts }: BacklogOptions,
): Promise<void> {
  const library = buildFaultyMachine(workspace.directory);
  assert.ok(library !== undefined, "a slow disk needs gcc");
  const machine = new FaultyMachine({
    library,
    directory: workspace.path("faults"),
    root: workspace.path("disk"),
  });
  const cluster = await KafkaCluster.start(workspace, 1, {
    env: () => machine.env,
    dataDirectory: (name) => join(machine.root, name),
  });
  const settings = cluster.withCertificate();
  const loads = Object.entries(counts).map(([name, count]) => (
    { settings, topic: name as keyof typeof SEND_BACKLOG, count }
  ));
  for (const { topic } of loads) {
    await cluster.nodes.run("topics", "create", topic);
  }
  machine.set({ syncMs });
  await Promise.all(loads.map((load) => SEND_BACKLOG[load.topic](load)));
  machine.set({});
  for (const load of loads) await runLoad("verify_backlog", load);
  assert.doesNotMatch(cluster.nodes.agent("node-1").log, /stepped down/);
}

async function sendWithKafkaJs(args: LoadArguments): Promise<void> {
  const { success, stderr } = await new Deno.Command("node", {
    args: [join(INTEROP_DIRECTORY, "kafka/backlog.cjs"), JSON.stringify(args)],
    env: kafkaJs().env,
  }).output();
  assert.ok(success, new TextDecoder().decode(stderr));
}
