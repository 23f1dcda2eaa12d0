/**
 * The `proglog cluster` commands that change the role of a node:
 * `transfer-leader`, `drain`, `remove` and `leave`.
 */
import { TAG_DISK } from "../../../net/agent/unfit_leader.ts";
import { isProglogError, ProglogError } from "../../../core/errors.ts";
import type { Plan } from "../../../net/client/mod.ts";
import type { AnyCommand } from "../../options/commander.ts";
import {
  type ClusterSnapshot,
  findReachableNode,
  takeClusterSnapshot,
} from "../../shared/cluster_snapshot.ts";
import { withClient } from "../../shared/connection.ts";
import {
  addClientOptions,
  type ClientOptions,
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
  describeAbsentVoters,
  describeOvercount,
  describeRestartRisks,
  describeUnfitLeader,
  describeUnfitSuccessors,
} from "./successors.ts";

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
 * load balancers stop sending it requests.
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
    .action(async (node, _, cmd) => {
      const options = await selectNode(readClientOptions(cmd), node);
      if (options.addrs.length > 1) {
        throw new ProglogError(
          "invalid_argument",
          "Cannot drain: --addr or the context lists several nodes; name one, as in `proglog cluster drain NODE`",
        );
      }
      const end = cmd.opts().end;
      const mode = readMode(cmd);
      const wasDrained = end ? await readIsDrained(options) : undefined;
      const { nodeName, leadsStill: isStillLeader, plan } = await withClient(
        options,
        (client) => client.drain({ end, mode }),
      );
      const shouldApply = mode === "do";
      const warnings = end ? [] : await checkStop(options, plan, nodeName);
      const extraFields = {
        node: nodeName,
        drained: shouldApply && !end,
        leads: isStillLeader,
        warnings,
      };
      if (options.json) return printPlan(plan, { ...options, extraFields });
      if (end) {
        return printEscaped(
          formatDrainEnd({ nodeName, wasDrained, shouldApply }),
        );
      }
      const lines = shouldApply
        ? [`${nodeName} is drained`]
        : formatDrainPlan(plan, nodeName);
      for (const line of lines) printEscaped(line);
      for (const warning of warnings) printEscaped(`WARNING: ${warning}`);
      if (!shouldApply) return;
      for (const remark of plan.remarks) printNotice(remark);
      if (isStillLeader) {
        printNotice(
          "no other node can take over as leader: stopping this one interrupts writes",
        );
      }
    });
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
 * Checks the stop of a node. It resolves to the warnings about the majority, and prints
 * those about single nodes.
 */
async function checkStop(
  options: ClientOptions,
  plan: Plan,
  drained: string,
): Promise<string[]> {
  const overcount = await warnOfStop(options, plan, drained);
  const warning = describeMajorityLoss(plan, drained) ?? overcount;
  return warning === undefined ? [] : [warning];
}

/**
 * Prints a warning for each risk of stopping a node, if the cluster responds in time.
 * Resolves to the result of `describeOvercount`.
 */
async function warnOfStop(
  options: ClientOptions,
  plan: Plan,
  drained: string,
): Promise<string | undefined> {
  const snapshot = await tryTakeSnapshot(options);
  if (snapshot === undefined) return undefined;
  printRisks([
    ...describeRestartRisks(snapshot, drained),
    ...describeAbsentVoters(snapshot, drained),
    ...describeUnfitSuccessors(snapshot, drained, Date.now()),
  ]);
  return describeOvercount(snapshot, plan, drained);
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

/** Returns a warning if the other voters would have no majority without the node. */
function describeMajorityLoss(
  { voters }: Plan,
  nodeName: string,
): string | undefined {
  if (voters === undefined) return undefined;
  const { voters: names, reachable, quorum } = voters.after;
  // A sole voter has no other node to wait for.
  if (reachable >= quorum || names.length === 1) return undefined;
  const remedy = quorum < names.length
    ? "Start the other nodes first"
    : "Add a node first, or expect an outage";
  return `stopping ${nodeName} now would end the majority, and all writes would fail. ${remedy}`;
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
        async (client, mode) =>
          await checkRemoval(
            options,
            await client.removeNode({ node, mode, living }),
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
      await confirmPlan(cmd, async (client) => {
        const { nodeId } = await client.status();
        return await checkRemoval(
          options,
          await client.leave(nodeId, "dry_run"),
        );
      });
      const { plan, node } = await withClient(options, async (client) => {
        const { nodeId, nodeName } = await client.status();
        const plan = await client.leave(nodeId, readMode(cmd));
        return {
          plan: await checkRemoval(options, plan),
          node: { id: nodeId, name: nodeName },
        };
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
