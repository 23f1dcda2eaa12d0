/**
 * `proglog drain`: prepares an agent for a short downtime. It gives up
 * leadership and fails its readiness check, so that load balancers stop sending
 * it requests.
 */
import type { AnyCommand } from "../../options/commander.ts";
import { ProglogError } from "../../../core/errors.ts";
import { withClient } from "../../shared/connection.ts";
import {
  addClientOptions,
  clientOptionsOf,
  verb,
} from "../../options/options.ts";
import { printNames, printRemark } from "../../terminal/output.ts";
import { addDryRun, modeOf, printPlan } from "../../shared/plan.ts";

/** Creates the `proglog drain` command. */
export function drainCommand(): AnyCommand {
  const command = verb("drain", {
    summary: "prepare the agent at --addr to stop without disrupting clients",
    examples: [
      "proglog drain --addr log2:8400",
      "proglog drain --addr log2:8400 --end",
    ],
  });
  return addDryRun(addClientOptions(command))
    .option("--end", "end the drain and return the agent to service", false)
    .action(async (_, own) => {
      const options = clientOptionsOf(own);
      if (options.addrs.length > 1) {
        throw new ProglogError(
          "invalid_argument",
          "Cannot drain: --addr lists several agents; specify only one",
        );
      }
      const end = own.opts().end;
      const mode = modeOf(own);
      const { nodeName, leadsStill, plan } = await withClient(
        options,
        (client) => client.drain({ end, mode }),
      );
      const isDone = mode === "do";
      const more = {
        node: nodeName,
        drained: isDone && !end,
        leads: leadsStill,
      };
      if (options.json || !isDone) {
        return printPlan(plan, { ...options, more });
      }
      printNames(`${nodeName} is ${end ? "back in service" : "drained"}`);
      for (const remark of plan.remarks) printRemark(remark);
      if (leadsStill) {
        printRemark(
          "no other node can lead now: stopping this one interrupts writes",
        );
      }
    });
}
