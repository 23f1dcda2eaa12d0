/**
 * Declares `proglog agent`. The code of a node is imported only when the command
 * runs, because help and completion load every declaration.
 */
import { type AnyCommand, Option } from "../../options/commander.ts";
import { commandLineOnly, defineCommand } from "../../options/options.ts";
import { addAgentOptions } from "./agent_options.ts";
import { addConsoleOptions } from "./container/console_options.ts";

/** Creates the `proglog agent` command. */
export function agentCommand(): AnyCommand {
  const command = defineCommand("agent", {
    summary: "run a node",
    examples: [
      "proglog agent",
      "proglog agent --join log2.invite",
      "proglog agent --join 10.0.0.1:8401",
      "proglog agent --bind-addr 10.0.0.1:8401 --bootstrap-expect 3 --join 10.0.0.2:8401,10.0.0.3:8401",
      "proglog agent --data-dir /var/lib/proglog --rpc-port 8400 --retention-age 7d",
    ],
  });
  const kafkaEnv = new Option(
    "--kafka-env",
    "if KAFKA_LISTENERS or KAFKA_ADVERTISED_LISTENERS is set, or there are no certificates, replace a Kafka container: apply the KAFKA_* variables, and let anonymous clients use topics, groups and transactions",
  ).helpGroup("Kafka:");
  const withKafkaEnv = addAgentOptions(command)
    .addOption(commandLineOnly(kafkaEnv));
  return addConsoleOptions(withKafkaEnv)
    .action(async (_, cmd) => {
      const { runAgent } = await import("./agent_run.ts");
      await runAgent(cmd);
    });
}
