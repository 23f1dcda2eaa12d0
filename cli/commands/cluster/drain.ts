/**
 * `proglog cluster drain`: prepares an agent for a short downtime. The agent gives up
 * leadership and fails its readiness check, so that load balancers stop sending
 * it requests.
 */
import type { AnyCommand } from "../../options/commander.ts";
import { ProglogError } from "../../../core/errors.ts";
import { withClient } from "../../shared/connection.ts";
import {
  addClientOptions,
  defineCommand,
  readClientOptions,
} from "../../options/options.ts";
import { printEscaped, printNotice } from "../../terminal/output.ts";
import { addDryRunOption, printPlan, readMode } from "../../shared/plan.ts";

/** Creates the `proglog cluster drain` command. */
export function drainCommand(): AnyCommand {
  const command = defineCommand("drain", {
    summary: "prepare the agent at --addr to stop without disrupting clients",
    examples: [
      "proglog cluster drain --addr log2:8400",
      "proglog cluster drain --addr log2:8400 --end",
    ],
  });
  return addDryRunOption(addClientOptions(command))
    .option("--end", "end the drain and return the agent to service", false)
    .action(async (_, cmd) => {
      const options = readClientOptions(cmd);
      if (options.addrs.length > 1) {
        throw new ProglogError(
          "invalid_argument",
          "Cannot drain: --addr lists several agents; specify only one",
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
