/**
 * `proglog cluster leave`: makes the agent at --addr remove itself from the cluster and
 * exit.
 */
import type { AnyCommand } from "../../options/commander.ts";
import { ProglogError } from "../../../core/errors.ts";
import { withClient } from "../../shared/connection.ts";
import {
  addClientOptions,
  defineCommand,
  readClientOptions,
} from "../../options/options.ts";
import { printLine } from "../../terminal/output.ts";
import {
  addPlanOptions,
  confirmPlan,
  printPlan,
  readMode,
} from "../../shared/plan.ts";

/** Creates the `proglog cluster leave` command. */
export function leaveCommand(): AnyCommand {
  const command = defineCommand("leave", {
    summary: "remove the agent at --addr from the cluster and stop it",
    examples: [
      "proglog cluster leave --dry-run",
      "proglog cluster leave --addr 10.0.0.7:8400",
    ],
  });
  return addPlanOptions(addClientOptions(command)).action(
    async (_, cmd) => {
      const options = readClientOptions(cmd);
      if (options.addrs.length > 1) {
        throw new ProglogError(
          "invalid_argument",
          "Cannot leave: --addr lists several agents; specify the agent to remove",
        );
      }
      await confirmPlan(cmd, async (client) => {
        const { nodeId } = await client.status();
        return await client.leave(nodeId, "dry_run");
      });
      const { plan, node } = await withClient(options, async (client) => {
        const { nodeId, nodeName } = await client.status();
        const plan = await client.leave(nodeId, readMode(cmd));
        return { plan, node: { id: nodeId, name: nodeName } };
      });
      if (options.json || !plan.done) {
        return printPlan(plan, { ...options, extraFields: { node } });
      }
      printLine(
        `${node.name} (${node.id}) has left the cluster and is stopping`,
      );
    },
  );
}
