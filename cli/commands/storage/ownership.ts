/**
 * `proglog repair fork` and `proglog repair claim`: the operator's decisions when a
 * cluster and a copy of it share a prefix in the archive.
 */
import type { ClaimedArchive } from "../../../net/client/mod.ts";
import type { AnyCommand } from "../../options/commander.ts";
import {
  addClientOptions,
  defineCommand,
  readClientOptions,
} from "../../options/options.ts";
import { withClient } from "../../shared/connection.ts";
import { addPlanOptions, confirmChange } from "../../shared/plan.ts";
import { printEscaped, printJson, toPlainJson } from "../../terminal/output.ts";
import { withArchiveTimeout } from "./archive_timeout.ts";
import { formatHold } from "./storage_status.ts";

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
