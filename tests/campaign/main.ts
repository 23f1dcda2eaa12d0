/**
 * Runs a fault campaign from the command line: `deno task campaign [--seed N]
 * [--seconds N] [--nodes 3] [--faults a,b]`.
 *
 * `--pause MS` sets the pause between requests and `--rest MS` the pause
 * between faults, to reduce the load of a long run. `--hold MS` sets the
 * duration of each fault. `--logs DIRECTORY` saves the agents' logs after each
 * slow recovery.
 *
 * Requires root, `ip`, `nft` and `gcc`. Runs the executable in `PROGLOG_BIN` if
 * it is set, and otherwise the program from source.
 */
import { parseArgs } from "node:util";
import { isolatedNetwork } from "../e2e/support/network.ts";
import { gcc } from "../interop/programs.ts";
import { allOf } from "../support/requirements.ts";
import {
  CampaignFailure,
  type CampaignReport,
  type FaultResult,
  runCampaign,
} from "./campaign.ts";
import { buildFaultyMachine } from "./faulty_machine.ts";

const { values } = parseArgs({
  options: {
    seed: { type: "string", default: "1" },
    seconds: { type: "string", default: "120" },
    nodes: { type: "string", default: "3" },
    faults: { type: "string" },
    pause: { type: "string", default: "5" },
    hold: { type: "string" },
    rest: { type: "string", default: "0" },
    logs: { type: "string" },
  },
});

const directory = Deno.makeTempDirSync({ prefix: "proglog-campaign-" });
try {
  const library = buildFaultyMachine(directory);
  const { isMet, name, remedy } = allOf(isolatedNetwork(), gcc());
  if (library === undefined || !isMet) {
    throw new Error(`A campaign needs ${name}: ${remedy}`);
  }
  const report = await runCampaign({
    seed: Number(values.seed),
    seconds: Number(values.seconds),
    nodes: Number(values.nodes),
    library,
    ...(values.faults === undefined
      ? {}
      : { faults: values.faults.split(",") }),
    pauseMs: Number(values.pause),
    restMs: Number(values.rest),
    ...(values.hold === undefined ? {} : { holdMs: Number(values.hold) }),
    ...(values.logs === undefined ? {} : { logDirectory: values.logs }),
    onProgress: console.log,
  });
  console.log(formatReport(report));
} catch (error) {
  if (!(error instanceof CampaignFailure)) throw error;
  console.error(error.message);
  Deno.exitCode = 1;
} finally {
  Deno.removeSync(directory, { recursive: true });
}

/**
 * Formats a report as a table with one row per kind of fault, followed by the
 * totals.
 */
function formatReport(
  { faultResults, counts }: CampaignReport,
): string {
  const kinds = new Map<string, FaultResult[]>();
  for (const result of faultResults) {
    kinds.set(result.fault, [...kinds.get(result.fault) ?? [], result]);
  }
  const lines = [...kinds].sort(([a], [b]) => a < b ? -1 : 1).map(
    ([fault, all]) => {
      const worst = (metric: (result: FaultResult) => number) =>
        Math.max(...all.map(metric));
      const gap = all[0]?.keepsMajority
        ? `${worst(({ gapMs }) => gapMs)}`
        : "(no majority)";
      return [
        fault.padEnd(22),
        `${all.length}`.padStart(4),
        gap.padStart(15),
        `${worst(({ convergedMs }) => convergedMs)}`.padStart(13),
      ].join(" ");
    },
  );
  const { acknowledged, rejected, unknown, read } = counts;
  return [
    "fault                     n     longest gap    converged",
    "                               (worst, ms)  (worst, ms)",
    ...lines,
    `${acknowledged} records acknowledged, ${rejected} rejected, ${unknown} of unknown outcome, ${read} consistent reads; all nodes have the same history`,
  ].join("\n");
}
