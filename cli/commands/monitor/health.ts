/**
 * `proglog status --check`: checks the health of the cluster. Exits with 0 if it is
 * healthy, 1 if it finds no leader or no agent responds, and 3 if something needs
 * attention. With --live it checks only that one agent is running, which suits
 * container health checks.
 */
import {
  type Command,
  type CommandWith,
  type OptionsOf,
  optionSource,
} from "../../options/commander.ts";
import { type Endpoint, formatEndpoint } from "../../../core/address.ts";
import { isProglogError, ProglogError } from "../../../core/errors.ts";
import { timeoutSignal } from "../../../net/os/clock.ts";
import { getEnv } from "../../../net/os/process.ts";
import {
  describeFailingWrites,
  type Finding,
  findProblems,
  formatQuorum,
} from "./cluster_findings.ts";
import {
  type ClusterSnapshot,
  type NodeSnapshot,
  takeClusterSnapshot,
  toCertificateError,
} from "../../shared/cluster_snapshot.ts";
import { listAccessNotices } from "./access_notices.ts";
import { listClockNotices } from "./clock_notices.ts";
import { listCredentialNotices } from "../../shared/credential_expiry.ts";
import { listKafkaNotices } from "../../shared/kafka_notices.ts";
import { getClusterTimeMs } from "../../shared/wrong_clocks.ts";
import { useLocalAgent } from "../../shared/local_agent.ts";
import {
  addClientOptions,
  type ClientCommand,
  type ClientOptions,
  readClientOptions,
  valueOption,
} from "../../options/options.ts";
import { EXIT, ExitError, toSafeJson } from "../../terminal/output.ts";
import type { QueueFinding } from "../../shared/queue_findings.ts";
import { findPermissionNotice } from "./permission_notice.ts";
import { checkQueues } from "./queue_health.ts";
import { parseHostPort } from "../../text/units.ts";
import { type Line, pause, printLines } from "../../terminal/lines.ts";
import { watch } from "./watch.ts";

const POLL_INTERVAL_MS = 250;
/** The shortest timeout of an attempt of `--wait`, unless --timeout is shorter. */
const ATTEMPT_TIMEOUT_MIN_MS = 3_000;
/**
 * The uptime by which a follower reports that it cannot use the archive. Its
 * `ArchiveMonitor` needs two failed tests, which are five seconds apart.
 */
const ARCHIVE_TEST_UPTIME_MS = 12_000;
/** Maximum number of queue problems in the text output. */
const QUEUE_FINDINGS_MAX = 10;
const DEFAULT_HTTP_ADDRESS = { host: "127.0.0.1", port: 8402 };
/** The fields that mark a finding as no reason for `--wait` to fail. */
const IGNORED_BY_WAIT: readonly (keyof Finding)[] = [
  "table",
  "loss",
  "throttled",
  "transaction",
  "setting",
  "memory",
  "credential",
  "queue",
  "restore",
];

interface Health {
  /**
   * The overall result. "care" means that the cluster works but needs
   * attention; the values are part of the JSON output.
   */
  readonly status: "healthy" | "care" | "down";
  /** A one-line description of the quorum and the leader. */
  readonly summary: string;
  readonly findings: readonly Finding[];
  /** Problems of work queues that do not affect the status of the cluster. */
  readonly queues?: readonly QueueFinding[];
  /** Warnings about the rules of access and the user's permissions. They do not affect the status either. */
  readonly access?: readonly string[];
  /**
   * The snapshot from which the result was computed; undefined if no agent
   * responded.
   */
  readonly snapshot: ClusterSnapshot | undefined;
}

/** Adds the connection options and the options of the check. */
export function addCheckOptions(command: Command) {
  return addClientOptions(command)
    .option(
      "--wait",
      "wait up to --timeout until the cluster is healthy, apart from problems that do not affect a restart",
      false,
    )
    .option("--watch", "report every change until Ctrl-C", false)
    .option(
      "--live",
      "only check that the node at --http-addr is running",
      false,
    )
    .addOption(
      valueOption(
        "--http-addr <host:port>",
        "HTTP address of the node, for --live",
        parseHostPort,
      )
        .default(DEFAULT_HTTP_ADDRESS, formatEndpoint(DEFAULT_HTTP_ADDRESS)),
    );
}

/** Checks the cluster, prints the result, and exits with the matching code. */
export async function runCheck(
  cmd: CommandWith<OptionsOf<typeof addCheckOptions>>,
): Promise<void> {
  const { wait, watch: isWatching, live, httpAddr, timeout } = cmd.opts();
  if (live) return await checkLiveness(httpAddr, timeout);
  if (isWatching) {
    return await watch(
      readClientOptions(cmd),
      async (options) => {
        const health = await checkHealthOrDown(options).catch((error) => {
          if (toCertificateError(error) === undefined) throw error;
          return toDownHealth(error);
        });
        return {
          snapshot: health.snapshot,
          lines: formatHealth(health, options),
        };
      },
    );
  }
  const health = wait
    ? await waitUntilHealthy(cmd)
    : await checkHealth(readClientOptions(cmd));
  printLines(formatHealth(health, cmd.opts()));
  if (wait ? isReady(health) : health.status === "healthy") return;
  throw new ExitError(
    health.status === "down" ? EXIT.failed : EXIT.needsAttention,
  );
}

async function checkLiveness(
  address: Endpoint,
  timeoutMs: number,
): Promise<void> {
  const url = `http://${formatEndpoint(address)}/livez`;
  const signal = timeoutSignal(timeoutMs);
  try {
    const response = await fetch(url, { signal });
    await response.text();
    if (response.ok) return;
    throw new Error(`status ${response.status}`);
  } catch (cause) {
    throw new ProglogError(
      "unavailable",
      `The liveness check at ${url} failed`,
      {
        cause,
      },
    );
  }
}

/**
 * Polls until the cluster is healthy or --timeout expires. The local agent is
 * looked up before each attempt, because it registers its address and
 * certificates only once it has started. The last attempt may end after the
 * deadline, because one that is cut short would report a healthy node as down.
 */
async function waitUntilHealthy(command: ClientCommand): Promise<Health> {
  const { timeout } = command.opts();
  const deadlineMs = performance.now() + timeout;
  const isExpired = (): boolean =>
    performance.now() + POLL_INTERVAL_MS >= deadlineMs;
  for (;;) {
    await useLocalAgent(command, getEnv);
    const timeoutMs = Math.max(
      Math.min(timeout, ATTEMPT_TIMEOUT_MIN_MS),
      deadlineMs - performance.now(),
    );
    try {
      const options = { ...readClientOptions(command), timeoutMs };
      const health = await checkHealthOrDown(options);
      const isTesting = health.snapshot?.nodes.some(isTestingArchive);
      if ((isReady(health) && !isTesting) || isExpired()) return health;
    } catch (error) {
      const hasAddress = optionSource(command, "addr") !== "default";
      const isStarting = !hasAddress && isProglogError(error, "not_found");
      // An agent reloads a renewed certificate within seconds.
      const canPass = isStarting || toCertificateError(error) !== undefined;
      if (isExpired() || !canPass) throw error;
    }
    await pause(POLL_INTERVAL_MS);
  }
}

/**
 * Reports whether `--wait` succeeds. It ignores full tables, throttled appends and open
 * transactions, so that one client cannot stop a deployment or a rolling upgrade.
 * It also ignores what waiting does not resolve: a possible loss, low memory, expiring
 * credentials, a stuck queue and an incomplete restore. Access settings and Kafka
 * listeners differ while a change is rolled out. It must not ignore another problem that
 * a follower would bring to clients or backups as the leader, because the next restart
 * may elect it.
 */
export function isReady(
  { status, findings }: Pick<Health, "status" | "findings">,
): boolean {
  return status !== "down" &&
    findings.every((finding) =>
      IGNORED_BY_WAIT.some((key) => finding[key] !== undefined)
    );
}

/** Reports whether a follower has started too recently to have tested the archive. */
export function isTestingArchive({ role, status }: NodeSnapshot): boolean {
  return role !== "leader" && status?.storage?.archive !== undefined &&
    status.uptimeMs < ARCHIVE_TEST_UPTIME_MS;
}

async function checkHealth(options: ClientOptions): Promise<Health> {
  const snapshot = await takeClusterSnapshot(options);
  const [queues, access, notice] = await Promise.all([
    checkQueues(snapshot, options),
    listAccessNotices(snapshot, options),
    findPermissionNotice(snapshot, options),
  ]);
  return {
    ...evaluateHealth(snapshot, queues.stuck),
    queues: queues.problems,
    access: notice === undefined ? access : [notice, ...access],
  };
}

/**
 * Checks the health, reporting an unreachable cluster as "down" instead of
 * throwing.
 */
async function checkHealthOrDown(options: ClientOptions): Promise<Health> {
  try {
    return await checkHealth(options);
  } catch (error) {
    if (!isProglogError(error, "unavailable")) throw error;
    return toDownHealth(error);
  }
}

function toDownHealth({ message: summary }: Error): Health {
  return { status: "down", summary, findings: [], snapshot: undefined };
}

/** Returns the health of a cluster, given its snapshot and its stuck queues. */
export function evaluateHealth(
  snapshot: ClusterSnapshot,
  stuckQueues: readonly Finding[],
): Health {
  const findings = [...findProblems(snapshot, Date.now()), ...stuckQueues];
  const isDown = findings.some(({ severity }) => severity === "down");
  const leader = snapshot.leader ?? snapshot.unreachableLeader;
  const leadership = leader === undefined
    ? "no leader found"
    : `${leader} leads`;
  return {
    status: isDown ? "down" : findings.length > 0 ? "care" : "healthy",
    summary: [
      formatQuorum(snapshot),
      leadership,
      describeFailingWrites(snapshot),
    ].filter(Boolean).join("; "),
    findings,
    snapshot,
  };
}

const STATUS_COLORS = {
  healthy: "green",
  care: "yellow",
  down: "red",
} as const;

function formatHealth(
  { status, summary, findings, queues = [], access = [], snapshot }: Health,
  { json }: { readonly json: boolean },
): Line[] {
  const notices = snapshot === undefined ? [] : [
    ...listClockNotices(snapshot),
    ...listKafkaNotices(snapshot.nodes),
    ...listCredentialNotices(
      snapshot.nodes,
      getClusterTimeMs(snapshot.nodes, Date.now()),
    ),
    ...access,
  ];
  if (json) {
    return [{
      text: toSafeJson({
        status,
        summary,
        findings,
        queues: queues.map(({ title: _, ...finding }) => finding),
        ...(notices.length > 0 && { notices }),
      }),
    }];
  }
  return [
    {
      text: `${status === "care" ? "needs attention" : status}: ${summary}`,
      color: STATUS_COLORS[status],
    },
    ...findings.map(({ node, problem, remedy }) => ({
      text: `  ${node === "" ? "" : `${node}: `}${problem}. ${remedy}`,
    })),
    ...notices.map((notice) => ({ text: `  ${notice}` })),
    ...queues.slice(0, QUEUE_FINDINGS_MAX).map((
      { title, problem, remedy },
    ) => ({ text: `  ${title}: ${problem}. ${remedy}` })),
    ...(queues.length > QUEUE_FINDINGS_MAX
      ? [{
        text: `  and ${
          queues.length - QUEUE_FINDINGS_MAX
        } more: proglog doctor`,
      }]
      : []),
  ];
}
