/** `proglog repair accept-loss`: stops reporting packs that are lost for good. */
import type { AcceptedLoss, ProglogClient } from "../../../net/client/mod.ts";
import type { AnyCommand } from "../../options/commander.ts";
import {
  addClientOptions,
  commandLineOnly,
  defineCommand,
  readClientOptions,
} from "../../options/options.ts";
import {
  logOption,
  partitionOption,
  topicOption,
  unlessPartition,
  usePartitionLog,
  withTopicWarning,
} from "../../shared/topic_option.ts";
import { withClient } from "../../shared/connection.ts";
import { addPlanOptions, confirmChange } from "../../shared/plan.ts";
import { printEscaped, printJson, toPlainJson } from "../../terminal/output.ts";
import { withArchiveTimeout } from "./archive_timeout.ts";
import { formatLostRanges } from "./verify.ts";
import { listQueues } from "../../shared/queue_table.ts";

const FENCE_NOTICE =
  "accepting a loss fences all transactional Kafka producers, which must then restart";

/** Creates the `proglog repair accept-loss` command. */
export function acceptLossCommand(): AnyCommand {
  const command = defineCommand("accept-loss", {
    summary:
      "give up the records of missing or damaged packs, and keep all others",
    examples: [
      "proglog repair accept-loss --dry-run",
      "proglog repair accept-loss --topic orders",
    ],
  });
  return addPlanOptions(addClientOptions(command))
    .addOption(commandLineOnly(logOption()))
    .addOption(topicOption("accept only the loss in this topic"))
    .addOption(partitionOption())
    .action(async (_, cmd) => {
      const options = withArchiveTimeout(cmd, readClientOptions(cmd));
      await usePartitionLog(cmd);
      const { dryRun, log } = cmd.opts();
      const scope = log === undefined ? {} : { log };
      await confirmChange(cmd, async (client) => {
        const loss = await client.storage.acceptLoss({
          ...scope,
          dryRun: true,
        });
        return loss.lostRangeCount === 0 ? [] : [
          ...formatLostRanges(loss),
          ...await describeAffectedQueues(client, loss),
          FENCE_NOTICE,
          "Give up these records for good?",
        ];
      });
      const advice = {
        log: unlessPartition(cmd, log),
        command: "proglog repair accept-loss",
        purpose: "to cover all logs",
      };
      await withClient(options, async (client) => {
        const loss = await withTopicWarning(
          client,
          advice,
          () => client.storage.acceptLoss({ ...scope, dryRun }),
        );
        if (options.json) {
          return printJson(toPlainJson({ ...loss, done: !dryRun }));
        }
        for (const line of formatLoss(loss, { dryRun })) printEscaped(line);
        if (!dryRun) return;
        for (const line of await describeAffectedQueues(client, loss)) {
          printEscaped(line);
        }
      });
    });
}

/** Returns a warning for each queue that may have open jobs among the lost records. */
async function describeAffectedQueues(
  client: ProglogClient,
  { lost }: AcceptedLoss,
): Promise<string[]> {
  const logs = new Set(lost.map(({ log }) => log));
  if (logs.size === 0) return [];
  return (await listQueues(client))
    .filter(({ log, open }) => logs.has(log) && open > 0)
    .map(({ log, queue }) =>
      `queue ${queue} of log ${log} loses its open jobs among these records`
    );
}

function formatLoss(
  loss: AcceptedLoss,
  { dryRun }: { readonly dryRun: boolean },
): string[] {
  if (loss.lostRangeCount === 0) {
    return [
      "the leader knows of no lost records",
      "it finds damage inside a pack only by reading it: run `proglog consume --consistency leader` on the range first",
    ];
  }
  return [
    dryRun
      ? "would accept the loss of these records:"
      : "accepted the loss of these records; reading them still fails:",
    ...formatLostRanges(loss),
    FENCE_NOTICE,
  ];
}
