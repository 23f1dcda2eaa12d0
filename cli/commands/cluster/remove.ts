/**
 * `proglog cluster remove NODE`: permanently removes a node from the cluster, and shows
 * the voters before and after the change.
 */
import type { AnyCommand } from "../../options/commander.ts";
import { withClient } from "../../shared/connection.ts";
import {
  addClientOptions,
  defineCommand,
  readClientOptions,
} from "../../options/options.ts";
import {
  addPlanOptions,
  confirmPlan,
  printPlan,
  readMode,
} from "../../shared/plan.ts";

/** Creates the `proglog cluster remove` command. */
export function removeCommand(): AnyCommand {
  const command = defineCommand("remove", {
    summary: "remove a dead node from the cluster",
    examples: [
      "proglog cluster remove node-3 --dry-run",
      "proglog cluster remove node-3",
    ],
  }).argument("<node>", "name or ID of the node");
  return addPlanOptions(addClientOptions(command))
    .option("--force", "remove the node even if it is alive", false)
    .action(async (node: string, _, cmd) => {
      const options = readClientOptions(cmd);
      const mode = readMode(cmd);
      const living = cmd.opts().force ? "removed" : "refused";
      await confirmPlan(
        cmd,
        (client) => client.removeNode({ node, mode: "dry_run", living }),
      );
      const plan = await withClient(
        options,
        (client) => client.removeNode({ node, mode, living }),
      );
      printPlan(plan, options);
    });
}
