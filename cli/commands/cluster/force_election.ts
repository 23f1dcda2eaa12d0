/**
 * `proglog repair force-election` and `proglog repair dismiss-loss`: elect a leader without the
 * voters that may have the only copy of some records, and end the report of that.
 */
import type { AnyCommand } from "../../options/commander.ts";
import { addClientOptions, defineCommand } from "../../options/options.ts";
import { addPlanOptions, runPlan } from "../../shared/plan.ts";
import type { Plan } from "../../../net/client/mod.ts";

/** Creates the `proglog repair force-election` command. */
export function forceElectionCommand(): AnyCommand {
  const command = defineCommand("force-election", {
    summary:
      "elect a leader without the voters that the cluster waits for; may lose acknowledged records",
    examples: [
      "proglog repair force-election --dry-run",
      "proglog repair force-election",
    ],
  });
  return addPlanOptions(addClientOptions(command)).action((_, cmd) =>
    runPlan(
      cmd,
      (client, { step }) =>
        step<Plan>("the election", (mode) => client.forceElection(mode)),
      () => true,
    )
  );
}

/** Creates the `proglog repair dismiss-loss` command. */
export function dismissLossCommand(): AnyCommand {
  const command = defineCommand("dismiss-loss", {
    summary: "stop reporting that a forced election may have lost records",
    examples: [
      "proglog repair dismiss-loss --dry-run",
      "proglog repair dismiss-loss",
    ],
  });
  return addPlanOptions(addClientOptions(command)).action((_, cmd) =>
    runPlan(
      cmd,
      (client, { mode }) => client.dismissLoss(mode),
      (plan) => plan.remarks.length > 0,
    )
  );
}
