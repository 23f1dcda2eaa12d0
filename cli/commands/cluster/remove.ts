/**
 * `proglog cluster remove NODE`: permanently removes a node from the cluster, and shows
 * the voters before and after the change.
 */
import type { AnyCommand } from "../../options/commander.ts";
import { addClientOptions, defineCommand } from "../../options/options.ts";
import { addPlanOptions, runPlan } from "../../shared/plan.ts";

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
      const living = cmd.opts().force ? "removed" : "refused";
      await runPlan(
        cmd,
        (client, mode) => client.removeNode({ node, mode, living }),
      );
    });
}
