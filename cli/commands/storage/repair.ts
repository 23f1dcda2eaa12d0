/**
 * The `proglog repair` commands for packs and the archive. `accept-loss` stops
 * reporting packs that are lost for good. `fork` and `claim` are the operator's
 * decisions when a cluster and a copy of it share a prefix. `reset-backup` frees a
 * full archive by starting its backup again.
 */
import { formatSize } from "../../../core/text/units.ts";
import type {
  AcceptedLoss,
  ClaimedArchive,
  ProglogClient,
  ResetBackup,
} from "../../../net/client/mod.ts";
import type { AnyCommand } from "../../options/commander.ts";
import {
  addClientOptions,
  commandLineOnly,
  defineCommand,
  readClientOptions,
} from "../../options/options.ts";
import { lookUpDescriptions } from "../../shared/partitions.ts";
import { describeNamedQueue } from "../../shared/queue_names.ts";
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
import {
  printEscaped,
  printJson,
  printLine,
  toPlainJson,
} from "../../terminal/output.ts";
import { withArchiveTimeout } from "./archive_timeout.ts";
import { formatLostRanges } from "./verify.ts";
import { listQueues } from "../../shared/queue_table.ts";
import { formatHold } from "./storage_status.ts";
import type { Execution } from "../../shared/execution.ts";

/** The leader examines the stored copies of a pack, but not the block caches of the nodes. */
const CACHE_NOTICE =
  "a node may still serve these records from its cache: first try to save them with `proglog consume --topic TOPIC --offset OFFSET --consistency local --addr NODE` on each node, and restart no node until then";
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
      const accept = async (
        { storage }: ProglogClient,
        { step }: Execution,
      ) => {
        const { scope: _scope, ...loss } = await step<AcceptedLoss>(
          "the lost records",
          (mode) => storage.acceptLoss({ ...scope, mode }),
        );
        return loss;
      };
      const execution = await confirmChange(cmd, async (client, previews) => {
        const loss = await accept(client, previews);
        return loss.lostRangeCount === 0 ? [] : [
          ...await describeLostRanges(client, loss),
          ...await describeAffectedQueues(client, loss),
          CACHE_NOTICE,
          FENCE_NOTICE,
          "Give up these records for good?",
        ];
      });
      const advice = {
        log: unlessPartition(cmd, log),
        command: "proglog repair accept-loss",
        purpose: "to cover all topics",
      };
      await withClient(options, async (client) => {
        const loss = await withTopicWarning(
          client,
          advice,
          () => accept(client, execution),
        );
        if (options.json) {
          return printJson(toPlainJson({ ...loss, done: !dryRun }));
        }
        const ranges = await describeLostRanges(client, loss);
        for (const line of formatLoss(ranges, { dryRun })) printEscaped(line);
        if (!dryRun) return;
        for (const line of await describeAffectedQueues(client, loss)) {
          printEscaped(line);
        }
      });
    });
}

/** Returns the lines that list the lost offsets by topic. */
async function describeLostRanges(
  client: ProglogClient,
  loss: AcceptedLoss,
): Promise<string[]> {
  const logs = loss.lost.map(({ log }) => log);
  return formatLostRanges(loss, await lookUpDescriptions(client, logs));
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
    .map((queue) =>
      `${describeNamedQueue(queue)} loses its open jobs among these records`
    );
}

function formatLoss(
  ranges: readonly string[],
  { dryRun }: { readonly dryRun: boolean },
): string[] {
  if (ranges.length === 0) {
    return [
      "the leader knows of no lost records",
      "it finds damage inside a pack only by reading it: run `proglog consume --consistency leader` on the range first",
    ];
  }
  return [
    dryRun
      ? "would accept the loss of these records:"
      : "accepted the loss of these records; reading them still fails:",
    ...ranges,
    ...dryRun ? [CACHE_NOTICE] : [],
    FENCE_NOTICE,
  ];
}

/** Creates the `proglog repair fork` command. */
export function forkCommand(): AnyCommand {
  const command = defineCommand("fork", {
    summary:
      "continue under a new prefix, if another cluster may own this one's archive",
    examples: ["proglog repair fork"],
  });
  return addClientOptions(command).action(async (_, cmd) => {
    const options = withArchiveTimeout(cmd, readClientOptions(cmd));
    const forked = await withClient(options, (client) => client.storage.fork());
    if (options.json) return printJson(toPlainJson(forked));
    const { prefix, previousPrefix } = forked;
    if (previousPrefix === "") {
      return printEscaped(
        `the cluster owns the prefix ${prefix}; nothing was changed`,
      );
    }
    printEscaped(
      `the cluster continues under the prefix ${prefix}; restore it with --cluster ${prefix}`,
    );
    printEscaped(
      `keep the objects under ${previousPrefix}/ until \`proglog backup status\` shows no packs to move`,
    );
  });
}

/** Creates the `proglog repair claim` command. */
export function claimCommand(): AnyCommand {
  const command = defineCommand("claim", {
    summary:
      "declare that no other cluster uses this one's prefix in the archive",
    examples: ["proglog repair claim --dry-run", "proglog repair claim"],
  });
  return addPlanOptions(addClientOptions(command)).action(async (_, cmd) => {
    const options = withArchiveTimeout(cmd, readClientOptions(cmd));
    const { dryRun } = cmd.opts();
    await confirmChange(cmd, async (client) => [
      ...formatClaim(await client.storage.claim({ dryRun: true }), {
        dryRun: true,
      }),
      "Any other cluster that reads this prefix may lose records. Claim it?",
    ]);
    const claimed = await withClient(
      options,
      (client) => client.storage.claim({ dryRun }),
    );
    if (options.json) {
      return printJson(toPlainJson({ ...claimed, done: !dryRun }));
    }
    for (const line of formatClaim(claimed, { dryRun })) printEscaped(line);
  });
}

function formatClaim(
  { prefix, released }: ClaimedArchive,
  { dryRun }: { readonly dryRun: boolean },
): string[] {
  return [
    `${dryRun ? "would claim" : "claimed"} the prefix ${prefix}`,
    ...released.map((hold) =>
      `${dryRun ? "would remove" : "removed"} the hold of ${formatHold(hold)}`
    ),
  ];
}

/** Creates the `proglog repair reset-backup` command. */
export function resetBackupCommand(): AnyCommand {
  const command = defineCommand("reset-backup", {
    summary:
      "delete the continuous backup from a full archive, and upload the current state again",
    examples: [
      "proglog repair reset-backup --dry-run",
      "proglog repair reset-backup",
    ],
  });
  return addPlanOptions(addClientOptions(command)).action(async (_, cmd) => {
    const options = withArchiveTimeout(cmd, readClientOptions(cmd));
    const { dryRun } = cmd.opts();
    await confirmChange(cmd, async (client) => [
      `would delete ${
        formatReset(await client.storage.resetBackup({ dryRun: true }))
      }`,
      "Nothing can be restored until the upload is complete. Reset the backup?",
    ]);
    const reset = await withClient(
      options,
      (client) => client.storage.resetBackup({ dryRun }),
    );
    if (options.json) {
      return printJson(toPlainJson({ ...reset, done: !dryRun }));
    }
    if (dryRun) return printLine(`would delete ${formatReset(reset)}`);
    printLine(`deleted ${formatReset(reset)}`);
    printLine(
      "nothing can be restored until `proglog backup status` shows a new backup",
    );
  });
}

function formatReset({ objectCount, sizeBytes }: ResetBackup): string {
  return `${objectCount} objects of the backup, ${
    formatSize(sizeBytes)
  }; the packs stay`;
}
