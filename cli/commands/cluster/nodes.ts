/**
 * The `proglog cluster` commands that change the role of a node:
 * `transfer-leader`, `drain`, `remove` and `leave`.
 */
import { ProglogError } from "../../../core/errors.ts";
import type { AnyCommand } from "../../options/commander.ts";
import { withClient } from "../../shared/connection.ts";
import {
  addClientOptions,
  defineCommand,
  readClientOptions,
} from "../../options/options.ts";
import {
  addDryRunOption,
  addPlanOptions,
  confirmPlan,
  printPlan,
  readMode,
  runPlan,
} from "../../shared/plan.ts";
import { logOption } from "../../shared/topic_option.ts";
import {
  printEscaped,
  printJson,
  printLine,
  printNotice,
} from "../../terminal/output.ts";

/**
 * Creates the `proglog cluster transfer-leader` command, which transfers
 * leadership of a log to another node.
 */
export function transferLeaderCommand(): AnyCommand {
  const command = defineCommand("transfer-leader", {
    summary: "move leadership to another node",
    examples: [
      "proglog cluster transfer-leader",
      "proglog cluster transfer-leader --to node-2",
    ],
  });
  return addClientOptions(command)
    .option(
      "--to <node>",
      "name or ID of the new leader (default: the most up-to-date voter)",
    )
    .addOption(logOption().default("default"))
    .action(async (_, cmd) => {
      const options = readClientOptions(cmd);
      const { to, log } = cmd.opts();
      const leader = await withClient(
        options,
        (client) =>
          client.transferLeader({ log, ...(to !== undefined && { to }) }),
      );
      if (options.json) {
        const { leaderId: id, leaderName: name } = leader;
        printJson({ leader: { id, name } });
      } else printLine(`${leader.leaderName} is now the leader`);
    });
}

/**
 * Creates the `proglog cluster drain` command, which prepares an agent for a short
 * downtime. The agent gives up leadership and fails its readiness check, so that
 * load balancers stop sending it requests.
 */
export function drainCommand(): AnyCommand {
  const command = defineCommand("drain", {
    summary: "prepare the node at --addr to stop without disrupting clients",
    examples: [
      "proglog cluster drain --addr log2:8400",
      "proglog cluster drain --addr log2:8400 --end",
    ],
  });
  return addDryRunOption(addClientOptions(command))
    .option("--end", "end the drain and return the node to service", false)
    .action(async (_, cmd) => {
      const options = readClientOptions(cmd);
      if (options.addrs.length > 1) {
        throw new ProglogError(
          "invalid_argument",
          "Cannot drain: --addr lists several nodes; specify only one",
        );
      }
      const end = cmd.opts().end;
      const mode = readMode(cmd);
      const { nodeName, leadsStill: isStillLeader, plan } = await withClient(
        options,
        (client) => client.drain({ end, mode }),
      );
      const shouldApply = mode === "do";
      const extraFields = {
        node: nodeName,
        drained: shouldApply && !end,
        leads: isStillLeader,
      };
      if (options.json || !shouldApply) {
        return printPlan(plan, { ...options, extraFields });
      }
      printEscaped(`${nodeName} is ${end ? "back in service" : "drained"}`);
      for (const remark of plan.remarks) printNotice(remark);
      if (isStillLeader) {
        printNotice(
          "no other node can take over as leader: stopping this one interrupts writes",
        );
      }
    });
}

/**
 * Creates the `proglog cluster remove` command, which permanently removes a node
 * from the cluster, and shows the voters before and after the change.
 */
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

/**
 * Creates the `proglog cluster leave` command, which makes the node at --addr
 * remove itself from the cluster and exit.
 */
export function leaveCommand(): AnyCommand {
  const command = defineCommand("leave", {
    summary: "remove the node at --addr from the cluster and stop it",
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
          "Cannot leave: --addr lists several nodes; specify the node to remove",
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
