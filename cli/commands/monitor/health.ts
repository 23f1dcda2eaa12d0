/**
 * `proglog health`: checks the health of the cluster. Exits with 0 if it is
 * healthy, 1 if writes fail or no agent responds, and 3 if it works but needs
 * attention. With --live it checks only that one agent is running, which suits
 * container health checks.
 */
import { type AnyCommand, optionSource } from "../../options/commander.ts";
import { type Endpoint, formatEndpoint } from "../../../core/address.ts";
import { isProglogError, ProglogError } from "../../../core/errors.ts";
import { timeoutSignal } from "../../../net/os/clock.ts";
import { environment } from "../../../net/os/process.ts";
import { type Finding, findingsOf, quorumInWords } from "./cluster_findings.ts";
import { type ClusterLook, lookAtCluster } from "./cluster_snapshot.ts";
import { useLocalAgent } from "../../shared/local_agent.ts";
import {
  addClientOptions,
  type ClientCommand,
  type ClientOptions,
  clientOptionsOf,
  valueOption,
  verb,
} from "../../options/options.ts";
import { EXIT, jsonText, Verdict } from "../../terminal/output.ts";
import { checkQueues, type QueueFinding } from "../../shared/queue_findings.ts";
import { parseHostPort } from "../../text/units.ts";
import { type Line, pause, printLines } from "../../terminal/lines.ts";
import { watch } from "./watch.ts";

const POLL_MS = 250;
const QUEUE_FINDINGS_MAX = 10;
const HTTP_DEFAULT = { host: "127.0.0.1", port: 8402 };

interface Health {
  readonly status: "healthy" | "care" | "down";
  /** A one-line description of the quorum and the leader. */
  readonly summary: string;
  readonly findings: readonly Finding[];
  /** Problems of work queues. They do not affect the status of the cluster. */
  readonly queues?: readonly QueueFinding[];
  /** The snapshot behind the result; undefined if no agent responded. */
  readonly look: ClusterLook | undefined;
}

/** Creates the `proglog health` command. */
export function healthCommand(): AnyCommand {
  const command = verb("health", {
    summary:
      "check the health of the cluster: exit code 0 if healthy, 1 if down, 3 if something needs attention",
    examples: [
      "proglog health",
      "proglog health --wait --timeout 60s && ./after_the_start.sh",
      "proglog health --watch",
      "proglog health --live",
    ],
  });
  return addClientOptions(command)
    .option(
      "--wait",
      "wait until the cluster is healthy, up to --timeout",
      false,
    )
    .option("--watch", "report every change until Ctrl-C", false)
    .option(
      "--live",
      "only check that the agent at --http-addr is running",
      false,
    )
    .addOption(
      valueOption(
        "--http-addr <host:port>",
        "HTTP address of the agent, for --live",
        parseHostPort,
      )
        .default(HTTP_DEFAULT, formatEndpoint(HTTP_DEFAULT)),
    )
    .action(async (_, own) => {
      const { wait, watch: isWatching, live, httpAddr, timeout } = own.opts();
      if (live) return await checkLife(httpAddr, timeout);
      if (isWatching) {
        return await watch(
          clientOptionsOf(own),
          async (options) => {
            const health = await askOrDown(options);
            return { look: health.look, lines: linesOf(health, options) };
          },
        );
      }
      const health = wait
        ? await untilHealthy(own)
        : await ask(clientOptionsOf(own));
      printLines(linesOf(health, own.opts()));
      if (health.status === "healthy") return;
      throw new Verdict(health.status === "down" ? EXIT.failed : EXIT.care);
    });
}

async function checkLife(
  address: Endpoint,
  timeoutMs: number,
): Promise<void> {
  const where = `http://${formatEndpoint(address)}/livez`;
  const signal = timeoutSignal(timeoutMs);
  try {
    const answer = await fetch(where, { signal });
    await answer.text();
    if (answer.ok) return;
    throw new Error(`status ${answer.status}`);
  } catch (cause) {
    throw new ProglogError(
      "unavailable",
      `The liveness check at ${where} failed`,
      {
        cause,
      },
    );
  }
}

/**
 * Polls until the cluster is healthy or --timeout expires. The local agent is
 * looked up in each round, because it registers its address and certificates
 * only once it has started.
 */
async function untilHealthy(command: ClientCommand): Promise<Health> {
  const endMs = performance.now() + command.opts().timeout;
  for (;;) {
    await useLocalAgent(command, environment);
    const timeoutMs = Math.max(1, endMs - performance.now());
    const isLast = timeoutMs < POLL_MS;
    try {
      const options = { ...clientOptionsOf(command), timeoutMs };
      const health = await askOrDown(options);
      if (health.status === "healthy" || isLast) return health;
    } catch (error) {
      const isFound = optionSource(command, "addr") !== "default";
      if (isLast || isFound || !isProglogError(error, "not_found")) throw error;
    }
    await pause(POLL_MS);
  }
}

async function ask(options: ClientOptions): Promise<Health> {
  const look = await lookAtCluster(options);
  return { ...judge(look), queues: await checkQueues(look, options) };
}

/**
 * Checks the health, reporting an unreachable cluster as "down" instead of
 * throwing.
 */
async function askOrDown(options: ClientOptions): Promise<Health> {
  try {
    return await ask(options);
  } catch (error) {
    if (!isProglogError(error, "unavailable")) throw error;
    const summary = error.message;
    return { status: "down", summary, findings: [], look: undefined };
  }
}

function judge(look: ClusterLook): Health {
  const findings = findingsOf(look, Date.now());
  const isDown = findings.some(({ severity }) => severity === "down");
  const led = look.leader === undefined ? "no leader" : `${look.leader} leads`;
  return {
    status: isDown ? "down" : findings.length > 0 ? "care" : "healthy",
    summary: `${quorumInWords(look)}; ${led}`,
    findings,
    look,
  };
}

const COLOURS = { healthy: "green", care: "yellow", down: "red" } as const;

function linesOf(
  { status, summary, findings, queues = [] }: Health,
  { json }: { readonly json: boolean },
): Line[] {
  if (json) return [{ text: jsonText({ status, summary, findings, queues }) }];
  return [
    { text: `${status}: ${summary}`, colour: COLOURS[status] },
    ...findings.map(({ node, problem, remedy }) => ({
      text: `  ${node === "" ? "" : `${node}: `}${problem}. ${remedy}`,
    })),
    ...queues.slice(0, QUEUE_FINDINGS_MAX).map((
      { subject, problem, remedy },
    ) => ({ text: `  ${subject}: ${problem}. ${remedy}` })),
    ...(queues.length > QUEUE_FINDINGS_MAX
      ? [{ text: "  and more: proglog doctor" }]
      : []),
  ];
}
