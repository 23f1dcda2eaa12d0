/**
 * The `proglog cluster` commands that change the role of a node:
 * `transfer-leader`, `drain`, `remove` and `leave`.
 */
import { TAG_DISK } from "../../../net/agent/unfit_leader.ts";
import { isProglogError, ProglogError } from "../../../core/errors.ts";
import type { Mode, Plan, ProglogClient } from "../../../net/client/mod.ts";
import { type AnyCommand, Option } from "../../options/commander.ts";
import {
  type ClusterSnapshot,
  findReachableNode,
  takeClusterSnapshot,
} from "../../shared/cluster_snapshot.ts";
import { withClient } from "../../shared/connection.ts";
import {
  addClientOptions,
  type ClientOptions,
  commandLineOnly,
  defineCommand,
  readClientOptions,
} from "../../options/options.ts";
import {
  addDryRunOption,
  addPlanOptions,
  confirmPlan,
  formatPlan,
  printPlan,
  readMode,
  runPlan,
  throwIfRefused,
} from "../../shared/plan.ts";
import { isDrained } from "../../shared/node_problems.ts";
import { logOption, topicOption } from "../../shared/topic_option.ts";
import {
  printEscaped,
  printJson,
  printLine,
  printNotice,
} from "../../terminal/output.ts";
import {
  addUpgradeEffect,
  describeAbsentVoters,
  describeOvercount,
  describeRestartRisks,
  describeSilentMajority,
  describeUnfitLeader,
  describeUnfitSuccessors,
} from "./successors.ts";
import type { Execution } from "../../shared/execution.ts";

/** The timeout of the check of the other nodes, so that a slow one does not delay a stop. */
const SUCCESSOR_TIMEOUT_MS = 2_000;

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
    .addOption(topicOption("same as --log").hideHelp())
    .action(async (_, cmd) => {
      const options = readClientOptions(cmd);
      const { to, topic, log } = cmd.opts();
      const snapshot = await tryTakeSnapshot(options);
      const leader = await withClient(options, async (client) => {
        const members = await client.members().catch((error) => {
          if (isProglogError(error, "permission_denied")) return [];
          throw error;
        });
        const leader = await client.transferLeader({
          log: topic ?? log,
          ...(to !== undefined && { to }),
        });
        const member = members.find(({ name }) => name === leader.leaderName);
        if (member?.tags[TAG_DISK] === "low") {
          printNotice(
            `the disk of ${member.name} is full, so it passes leadership on if another node has space`,
          );
        }
        return leader;
      });
      if (snapshot !== undefined) {
        printRisks(
          describeUnfitLeader(snapshot, leader.leaderName, Date.now()),
        );
      }
      if (options.json) {
        const { leaderId: id, leaderName: name } = leader;
        printJson({ leader: { id, name } });
      } else printLine(`${leader.leaderName} is now the leader`);
    });
}

/**
 * Creates the `proglog cluster drain` command, which prepares an agent for a short
 * downtime. The agent gives up leadership and fails its readiness check, so that
 * load balancers stop sending it requests. It refuses if the stop would endanger the majority.
 */
export function drainCommand(): AnyCommand {
  const command = defineCommand("drain", {
    summary: "prepare a node to stop without disrupting clients",
    examples: [
      "proglog cluster drain log2",
      "proglog cluster drain log2 --end",
    ],
  }).argument("[node]", "name or ID of the node (default: the node at --addr)");
  return addDryRunOption(addClientOptions(command))
    .option("--end", "end the drain and return the node to service", false)
    .addOption(commandLineOnly(
      new Option(
        "--force",
        "drain even if this machine cannot reach the other voters; the node still checks the majority",
      ).conflicts("end"),
    ))
    .action(async (node, _, cmd) => {
      const options = await selectNode(readClientOptions(cmd), node);
      if (options.addrs.length > 1) {
        throw new ProglogError(
          "invalid_argument",
          "Cannot drain: --addr or the context lists several nodes; name one, as in `proglog cluster drain NODE`",
        );
      }
      const { end, force = false } = cmd.opts();
      const mode = readMode(cmd);
      if (end) await endDrain(options, mode);
      else await beginDrain(options, { mode, force });
    });
}

async function beginDrain(
  options: ClientOptions,
  { mode, force }: { readonly mode: Mode; readonly force: boolean },
): Promise<void> {
  const drain = (mode: Mode) =>
    withClient(options, (client) => client.drain({ mode }));
  const { nodeName, plan: preview } = await drain("dry_run");
  const { plan, warnings } = await checkStop(options, preview, {
    nodeName,
    force,
  });
  const drained = mode === "do" && plan.refusal === undefined;
  const leads = drained && (await drain("do")).leadsStill;
  if (options.json) {
    const extraFields = { node: nodeName, drained, leads, warnings };
    return printPlan(plan, { ...options, extraFields });
  }
  const lines = drained
    ? [`${nodeName} is drained`]
    : formatDrainPlan(plan, nodeName);
  for (const line of lines) printEscaped(line);
  for (const warning of warnings) printEscaped(`WARNING: ${warning}`);
  if (!drained) return throwIfRefused(plan);
  for (const remark of plan.remarks) printNotice(remark);
  if (leads) {
    printNotice(
      "no other node can take over as leader: stopping this one interrupts writes",
    );
  }
}

async function endDrain(options: ClientOptions, mode: Mode): Promise<void> {
  const wasDrained = await readIsDrained(options);
  const { nodeName, leadsStill: leads, plan } = await withClient(
    options,
    (client) => client.drain({ end: true, mode }),
  );
  if (options.json) {
    const extraFields = { node: nodeName, drained: false, leads, warnings: [] };
    return printPlan(plan, { ...options, extraFields });
  }
  const shouldApply = mode === "do";
  printEscaped(formatDrainEnd({ nodeName, wasDrained, shouldApply }));
}

/** Reports whether a node is drained. It resolves to undefined if the user may not see that. */
async function readIsDrained(
  options: ClientOptions,
): Promise<boolean | undefined> {
  try {
    return isDrained(await withClient(options, (client) => client.status()));
  } catch (error) {
    if (isProglogError(error, "permission_denied")) return undefined;
    throw error;
  }
}

/** Formats the result of `drain --end`, or of its dry run. */
function formatDrainEnd(
  { nodeName, wasDrained, shouldApply }: {
    readonly nodeName: string;
    readonly wasDrained: boolean | undefined;
    readonly shouldApply: boolean;
  },
): string {
  if (!shouldApply && wasDrained !== false) {
    return `would return node ${nodeName} to service`;
  }
  return `${nodeName} is ${wasDrained ? "no longer" : "not"} drained`;
}

/**
 * Compares the plan of a stop with the responses of the other nodes, and prints the risks
 * of single nodes. Resolves to the plan, which is refused if too few voters respond, and to
 * the warnings about its count of voters.
 */
async function checkStop(
  options: ClientOptions,
  preview: Plan,
  { nodeName, force }: { readonly nodeName: string; readonly force: boolean },
): Promise<{ plan: Plan; warnings: string[] }> {
  const snapshot = await tryTakeSnapshot(options);
  if (snapshot === undefined) return { plan: preview, warnings: [] };
  const plan = addUpgradeEffect(snapshot, preview, nodeName);
  printRisks([
    ...describeRestartRisks(snapshot, nodeName),
    ...describeAbsentVoters(snapshot, nodeName),
    ...describeUnfitSuccessors(snapshot, nodeName, Date.now()),
  ]);
  const overcount = describeOvercount(snapshot, plan, nodeName);
  const warnings = overcount === undefined ? [] : [overcount];
  const why = describeSilentMajority(snapshot, plan, nodeName);
  if (why === undefined || force || plan.refusal) return { plan, warnings };
  const wayOut = "start the other nodes first";
  const refusal = { why, wayOut, canBeForced: true };
  return { plan: { ...plan, refusal }, warnings };
}

function printRisks(risks: readonly string[]): void {
  for (const text of risks) {
    printNotice(`warning: ${text}; see \`proglog doctor\``);
  }
}

/** Takes a snapshot of the cluster. It resolves to undefined if that fails or takes too long. */
async function tryTakeSnapshot(
  options: ClientOptions,
): Promise<ClusterSnapshot | undefined> {
  const timeoutMs = Math.min(options.timeoutMs, SUCCESSOR_TIMEOUT_MS);
  try {
    return await takeClusterSnapshot({ ...options, timeoutMs, isQuiet: true });
  } catch (error) {
    if (!isProglogError(error)) throw error;
    return undefined;
  }
}

/** Returns the plan of a removal. A dry run gets a remark if it counts a silent voter. */
async function checkRemoval(options: ClientOptions, plan: Plan): Promise<Plan> {
  const { done, voters, remarks } = plan;
  const removed = voters?.before.voters
    .find((name) => !voters.after.voters.includes(name));
  if (done || removed === undefined) return plan;
  const snapshot = await tryTakeSnapshot(options);
  const warning = snapshot && describeOvercount(snapshot, plan, removed);
  if (warning === undefined) return plan;
  return { ...plan, remarks: [...remarks, `WARNING: ${warning}`] };
}

/** Formats the dry run of a drain. The agent's plan is that of the stop that may follow. */
function formatDrainPlan(plan: Plan, nodeName: string): string[] {
  const change =
    `drain node ${nodeName}, which keeps running; if you then stop it:`;
  return formatPlan({ ...plan, change });
}

/** Returns options that connect only to the named node, or `options` without a name. */
async function selectNode(
  options: ClientOptions,
  name: string | undefined,
): Promise<ClientOptions> {
  if (name === undefined) return options;
  const { address } = findReachableNode(
    await takeClusterSnapshot(options),
    name,
  );
  return { ...options, addrs: [address] };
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
      const options = readClientOptions(cmd);
      const living = cmd.opts().force ? "removed" : "refused";
      await runPlan(
        cmd,
        async (client, { step }) =>
          await checkRemoval(
            options,
            await step<Plan>(
              `node ${node}`,
              (mode) => client.removeNode({ node, mode, living }),
            ),
          ),
      );
      printNotice(
        "a removed node joins again if its agent reaches the cluster, so disable its service",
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
          "Cannot leave: --addr or the context lists several nodes; pass the address of one with --addr",
        );
      }
      const leave = async (client: ProglogClient, { step }: Execution) => {
        const { nodeId, nodeName } = await client.status();
        const plan = await step<Plan>(
          `node ${nodeId}`,
          (mode) => client.leave(nodeId, mode),
        );
        return {
          plan: await checkRemoval(options, plan),
          node: { id: nodeId, name: nodeName },
        };
      };
      const execution = await confirmPlan(
        cmd,
        async (client, previews) => (await leave(client, previews)).plan,
      );
      const { plan, node } = await withClient(
        options,
        (client) => leave(client, execution),
      );
      if (options.json || !plan.done) {
        return printPlan(plan, { ...options, extraFields: { node } });
      }
      printLine(
        `${node.name} (${node.id}) has left the cluster and is stopping`,
      );
    },
  );
}
