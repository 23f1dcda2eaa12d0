/** The rows of the long-running commands. */
import type { Cell } from "../support/cell.ts";
import type { Loop } from "../support/types.ts";

function consume(cell: Cell, options: string): Promise<void> {
  return cell.command(`consume --${cell.form} in ${options}`);
}

function work(cell: Cell, options: string): Promise<void> {
  const source = cell.form === "log" ? "in" : "--topic in";
  return cell.command(`work ${source} --queue c --workers 2 ${options}`);
}

/** Runs a copy from Kafka. Exit code 3 is a verified copy of a source that has more. */
async function copyFromKafka(cell: Cell): Promise<void> {
  await cell.command(`copy --from kafka://${cell.kafkaAddress}/out --follow`)
    .catch((error) => {
      if (!error.message.startsWith("The command exited with 3:")) throw error;
    });
}

const KEEPS_OFFSETS =
  "it keeps the source's offsets, so another writer's records end the copy of a partition";

/** The rows. */
export const LOOPS: readonly Loop[] = [{
  name: "produce --follow",
  files: ["cli/commands/records/follow/produce_follow.ts"],
  input: "file",
  output: "target",
  exemptions: { topic: "--follow conflicts with --topic" },
  run: (cell) => cell.command(`produce --log out --follow ${cell.file}`),
}, {
  name: "consume --follow",
  files: [
    "cli/commands/records/consume_until.ts",
    "net/client/consumer.ts",
    "net/client/topic_reader.ts",
  ],
  input: "source",
  output: "stdout",
  // It has nothing to store, so SIGTERM keeps its default action.
  run: (cell) => cell.command(`consume --${cell.form} in --follow`, "SIGINT"),
}, {
  name: "consume --cursor",
  files: [
    "cli/commands/records/consume_cursor.ts",
    "net/client/subscription.ts",
    "net/client/topic_subscription.ts",
  ],
  input: "source",
  output: "stdout",
  lease: "cursor",
  run: (cell) => consume(cell, "--cursor c"),
}, {
  name: "consume --exec",
  files: [],
  input: "source",
  output: "handler",
  lease: "cursor",
  run: (cell) => consume(cell, "--cursor c --exec cat"),
}, {
  name: "consume --exec --to",
  files: ["net/client/transform.ts"],
  input: "source",
  output: "target",
  lease: "cursor",
  run: (cell) =>
    consume(cell, "--cursor c --exec cat --exec-batch 100 --to out"),
}, {
  name: "copy --follow",
  files: [
    "cli/commands/copy/outages.ts",
    "cli/commands/copy/copy_log.ts",
    "cli/commands/copy/copy.ts",
    "cli/commands/copy/copy_topic.ts",
  ],
  input: "source",
  output: "target",
  run: (cell) =>
    cell.command(
      `copy ${cell.form === "log" ? "--from" : "--topic"} in --to out --follow`,
    ),
}, {
  name: "copy --follow with a pattern",
  files: ["cli/commands/copy/copy_matching.ts"],
  input: "source",
  output: "target",
  exemptions: { topic: "--topic accepts no pattern" },
  run: (cell) => cell.command("copy --from in* --to out* --follow"),
}, {
  name: "copy --from kafka:// --follow",
  files: [
    "cli/commands/copy/kafka/cluster_copy.ts",
    "cli/commands/copy/kafka/copy_from_kafka.ts",
    "cli/commands/copy/kafka/forecast.ts",
    "cli/commands/copy/kafka/offset_plan.ts",
    "cli/commands/copy/kafka/scope.ts",
    "cli/commands/copy/kafka/topic_copy.ts",
    "cli/commands/copy/kafka/verify.ts",
  ],
  input: "kafka",
  output: "target",
  exemptions: {
    "open tail in target": KEEPS_OFFSETS,
    "aborted tail in target": KEEPS_OFFSETS,
  },
  run: copyFromKafka,
}, {
  name: "work --exec",
  files: ["net/client/work_session.ts", "net/client/topic_work_session.ts"],
  input: "source",
  output: "handler",
  lease: "queue",
  run: (cell) => work(cell, "--exec cat"),
}, {
  name: "work --exec --to",
  files: [
    "cli/commands/queues/job_runner.ts",
    "cli/commands/queues/work.ts",
    "net/client/job.ts",
  ],
  input: "source",
  output: "target",
  lease: "queue",
  run: (cell) => work(cell, "--exec cat --to out"),
}, {
  name: "consume --follow with a prefix",
  files: ["cli/commands/records/consume_topics.ts"],
  input: "source",
  output: "stdout",
  run: (cell) => cell.command("consume --topic in* --follow", "SIGINT"),
}];
