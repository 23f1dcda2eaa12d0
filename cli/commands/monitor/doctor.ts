/**
 * `proglog doctor`: checks this machine and all nodes for current and upcoming
 * problems, and suggests fixes. Exits with 3 if it finds a problem, and with 1
 * if no agent responds.
 */
import { formatEntryCount } from "../../../core/cluster/tables.ts";
import { dirname, resolve } from "node:path";
import { type AnyCommand, optionSource } from "../../options/commander.ts";
import { isProglogError, type ProglogError } from "../../../core/errors.ts";
import {
  configDirectory,
  CONTEXTS_DIRECTORY,
} from "../../../net/auth/security_files.ts";
import { getEnv } from "../../../net/os/process.ts";
import {
  hasWaitingClients,
  listKafkaNotices,
  WAITING_CLIENTS,
} from "../../shared/kafka_notices.ts";
import { listAccessNotices } from "./access_notices.ts";
import { checkClockSteps, listClockNotices } from "./clock_notices.ts";
import { explanationToJson, formatExplanation } from "./explain.ts";
import { explain, type Explanation } from "./explanations.ts";
import { findPermissionNotice } from "./permission_notice.ts";
import { readTimeline, type Timeline } from "./timeline.ts";
import { findProblems } from "./cluster_findings.ts";
import {
  getClusterTimeMs,
  getReferenceTimeMs,
} from "../../shared/wrong_clocks.ts";
import { listCredentialExpiries } from "../../shared/credential_expiry.ts";
import {
  type ClusterSnapshot,
  takeClusterSnapshot,
} from "../../shared/cluster_snapshot.ts";
import { addOwnFlags } from "../../shared/target_flags.ts";
import {
  checkCertificates,
  checkDisk,
  checkNodes,
  checkOpenFiles,
  type Diagnosis,
} from "./diagnoses.ts";
import { findHint } from "../../terminal/hints.ts";
import {
  addClientOptions,
  type ClientCommand,
  type ClientOptions,
  defineCommand,
  findOption,
  readClientOptions,
} from "../../options/options.ts";
import { EXIT, ExitError, printJson } from "../../terminal/output.ts";
import { checkLateJobs } from "./late_jobs.ts";
import { checkListeners } from "./listener_findings.ts";
import { resolveOldestJobs } from "./oldest_jobs.ts";
import { checkQueues } from "./queue_health.ts";
import { checkReaders } from "./reader_notices.ts";
import { explainDeletionsAndRestores } from "./restore_explanations.ts";
import { listRetentionNotices } from "./retention_notices.ts";
import { SearchLimit } from "./search_limit.ts";
import { type Line, printLines } from "../../terminal/lines.ts";
import { checkStockGrpcClient } from "./grpc_check.ts";
import { checkHiddenSpace } from "./hidden_space.ts";
import {
  formatSubject,
  getTableRemedy,
  isNearLimit,
  listTables,
  type NodeTable,
} from "../../shared/table_usage.ts";

/** How far back an incident may explain a current problem. */
const INCIDENT_AGE_MAX_MS = 3_600_000;
const INCIDENTS_MAX = 5;

/** The kinds of incidents that a report lists. */
type IncidentScope = "all" | "deletions";

/** The result of the checks that need the cluster. */
interface ClusterReport {
  readonly isReachable: boolean;
  /** The diagnoses, with causes before the symptoms that this machine observes. */
  readonly diagnoses: readonly Diagnosis[];
  /** Whether the user's permissions have excluded topics or queues from the checks. */
  readonly isPartial?: boolean;
  /** Whether clients wait for a topic or a transaction, which only a notice reports. */
  readonly hasWaitingClients?: boolean;
  /** The most recent incidents; only deletions if the cluster is healthy. */
  readonly incidents: readonly Explanation[];
  /** The kinds of incidents that were selected. */
  readonly incidentScope?: IncidentScope;
}

/** Creates the `proglog doctor` command. */
export function doctorCommand(): AnyCommand {
  const command = defineCommand("doctor", {
    summary:
      "explain what is wrong, and suggest fixes: checks this machine and all nodes",
    examples: [
      "proglog doctor",
      "proglog doctor --dir /var/lib/proglog",
      "proglog doctor history --since 10m",
    ],
  });
  return addClientOptions(command)
    .option(
      "--dir <path>",
      "directory in which to measure disk sync latency",
      ".",
    )
    .hook("preSubcommand", passOptionsOn)
    .action(async (_, cmd) => {
      const options = readClientOptions(cmd);
      const localDiagnoses = [
        ...(options.tls && !options.bearer
          ? checkCertificates(findCertificateDirectory(cmd, options.tls.caFile))
          : []),
        ...await checkMachine(cmd.opts().dir, optionSource(cmd, "dir")),
      ];
      const cluster = addFlags(await checkCluster(options), cmd);
      const diagnoses = [...localDiagnoses, ...cluster.diagnoses];
      if (options.json) {
        printJson({
          diagnoses: diagnoses.map((diagnosis) => ({
            ok: isOk(diagnosis),
            what: diagnosis.observation,
            ...(diagnosis.remedy !== undefined && { remedy: diagnosis.remedy }),
          })),
          explanations: cluster.incidents.map(explanationToJson),
        });
      } else printLines(formatReport(cluster, localDiagnoses));
      if (!cluster.isReachable) throw new ExitError(EXIT.failed);
      if (!diagnoses.every(isOk)) throw new ExitError(EXIT.needsAttention);
    });
}

/**
 * Checks this machine's file limit and disk. They say nothing about a cluster on other
 * machines, so they are problems only if the operator has passed --dir.
 */
async function checkMachine(
  directory: string,
  source: ReturnType<typeof optionSource>,
): Promise<Diagnosis[]> {
  const isDefault = source === "default";
  const disk = await checkDisk(directory).catch((error): Diagnosis => {
    // A full or read-only working directory must not hide the cluster's problems.
    if (!isProglogError(error) || (!isDefault && error.code !== "disk_full")) {
      throw error;
    }
    return {
      observation: `the sync latency was not measured: ${error.message}`,
      remedy: "Free some space, or pass another directory with --dir",
    };
  });
  return [checkOpenFiles(), disk].map((diagnosis) =>
    isDefault && diagnosis.remedy !== undefined
      ? {
        ...diagnosis,
        observation: `on this machine, ${diagnosis.observation}`,
        isNotice: true,
      }
      : diagnosis
  );
}

/**
 * Passes the flags of `doctor` to its subcommand. Commander gives a flag that both
 * declare to the parent, wherever it is on the command line.
 */
function passOptionsOn(parent: AnyCommand, subcommand: AnyCommand): void {
  for (const option of parent.options) {
    const key = option.attributeName();
    if (parent.getOptionValueSource(key) !== "cli") continue;
    if (findOption(subcommand, option.name()) === undefined) {
      subcommand.error(`unknown option '${option.long}'`);
    }
    subcommand.setOptionValueWithSource(key, parent.getOptionValue(key), "cli");
  }
}

/** Returns a report whose remedies select the cluster that `command` has checked. */
function addFlags(
  report: ClusterReport,
  command: ClientCommand,
): ClusterReport {
  const diagnoses = report.diagnoses.map((diagnosis) =>
    diagnosis.remedy === undefined
      ? diagnosis
      : { ...diagnosis, remedy: addOwnFlags(diagnosis.remedy, command) }
  );
  return { ...report, diagnoses };
}

async function checkCluster(
  options: ClientOptions,
): Promise<ClusterReport> {
  try {
    const snapshot = await takeClusterSnapshot(options);
    const { members } = snapshot;
    const gossipAddresses = new Map(
      members.map(({ tags, address }) => [tags["node_id"] ?? "", address]),
    );
    const nodeDiagnoses = await checkNodes(snapshot, {
      ...options,
      gossipAddresses,
    });
    const scope = { snapshot, options, limit: new SearchLimit() };
    const queues = await checkQueues(
      snapshot,
      options,
      (listed) => resolveOldestJobs(listed, scope),
    );
    const findings = [...findProblems(snapshot, Date.now()), ...queues.stuck];
    const healthDiagnoses = findings.map((
      finding,
    ) => ({
      observation: `${
        finding.node === "" ? "the cluster" : finding.node
      }: ${finding.problem}`,
      remedy: finding.remedy,
    }));
    const queueDiagnoses = queues.problems.map((
      finding,
    ) => ({
      observation: `${finding.title}: ${finding.problem}`,
      remedy: finding.remedy,
      isNotice: finding.kind === "deleted_jobs",
    }));
    const permissionNotice = await findPermissionNotice(snapshot, options);
    const notices = [
      ...permissionNotice === undefined ? [] : [permissionNotice],
      ...listClockNotices(snapshot),
      ...listKafkaNotices(snapshot.nodes),
      ...await listAccessNotices(snapshot, options),
    ].map((observation) => ({ observation, isNotice: true }));
    const grpcDiagnoses = await checkStockGrpcClient(options, snapshot);
    const incidentScope =
      findings.length > 0 || hasWaitingClients(snapshot.nodes)
        ? "all"
        : "deletions";
    const timeline = await readTimelineIfPermitted(snapshot, options);
    const nowMs = getReferenceTimeMs(snapshot.nodes, Date.now());
    return {
      isReachable: true,
      isPartial: permissionNotice !== undefined,
      hasWaitingClients: hasWaitingClients(snapshot.nodes),
      diagnoses: [
        ...healthDiagnoses,
        ...nodeDiagnoses,
        ...queueDiagnoses,
        ...checkClockSteps(snapshot, timeline.events, nowMs),
        ...await checkLateJobs(queues.listed ?? [], scope),
        ...await checkReaders(scope),
        ...scope.limit.listNotices(),
        ...listTables(snapshot.nodes).flatMap(checkQuotas),
        ...listListenerNotices(snapshot),
        ...listRetentionNotices(snapshot),
        ...grpcDiagnoses,
        ...checkCredentials(snapshot),
        ...await checkHiddenSpace(snapshot, options),
        ...notices,
      ],
      incidents: listIncidents(timeline, incidentScope, nowMs),
      incidentScope,
    };
  } catch (error) {
    if (!isProglogError(error)) throw error;
    const diagnoses = [{
      observation: error.message,
      remedy: findRemedy(error),
    }];
    return { isReachable: false, diagnoses, incidents: [] };
  }
}

/** Returns the remedy for an error that has prevented the checks of the cluster. */
function findRemedy(error: ProglogError): string {
  // A denial has no hint if its message already has the command that grants access.
  return findHint(error, "doctor") ||
    (error.code === "permission_denied"
      ? "Ask an administrator for that grant"
      : "Correct the connection options");
}

/** Reads the timeline of the cluster. It is empty if the user may not read the nodes' events. */
async function readTimelineIfPermitted(
  snapshot: ClusterSnapshot,
  options: ClientOptions,
): Promise<Timeline> {
  try {
    return await readTimeline(snapshot, options);
  } catch (error) {
    if (!isProglogError(error, "permission_denied")) throw error;
    return { events: [], startedMs: new Map() };
  }
}

/**
 * Returns the most recent incidents. The deletion of a topic matters even in a healthy
 * cluster, because its clients fail.
 */
function listIncidents(
  timeline: Timeline,
  scope: IncidentScope,
  nowMs: number,
): Explanation[] {
  const incidents = scope === "all"
    ? explain(timeline)
    : explainDeletionsAndRestores(timeline.events);
  return incidents
    .filter(({ timeMs }) => timeMs >= nowMs - INCIDENT_AGE_MAX_MS)
    .slice(-INCIDENTS_MAX);
}

/** Returns the notices about the Kafka listeners of followers. Those of the leader are findings. */
function listListenerNotices(snapshot: ClusterSnapshot): Diagnosis[] {
  return checkListeners(snapshot)
    .filter(({ node }) => node !== snapshot.leader)
    .map(({ node, problem, remedy }) => (
      { observation: `${node}: ${problem}`, remedy, isNotice: true }
    ));
}

/** Reports the expiring credentials that are not findings. They do not affect the exit code. */
function checkCredentials({ nodes }: ClusterSnapshot): Diagnosis[] {
  return listCredentialExpiries(nodes, getClusterTimeMs(nodes, Date.now()))
    .filter(({ isUrgent }) => !isUrgent)
    .map(({ problem, remedy }) => ({
      observation: problem,
      remedy,
      isNotice: true,
    }));
}

/** Reports the users that are near their quota. They do not affect `status`. */
function checkQuotas(table: NodeTable): Diagnosis[] {
  return table.holders
    .filter(({ used, quota }) => isNearLimit({ used, limit: quota }))
    .map(({ subject, used, quota }) => ({
      observation: `user ${
        formatSubject(subject)
      }: holds ${used} of its quota of ${formatEntryCount(table.name, quota)}${
        table.port && ` on the ${table.port} port of ${table.node}`
      }`,
      remedy: getTableRemedy(table.name),
    }));
}

function isOk({ remedy, isNotice = false }: Diagnosis): boolean {
  return remedy === undefined || isNotice;
}

/** Formats the problems, the notices, the recent incidents, and then the passed checks. */
function formatReport(
  report: ClusterReport,
  localDiagnoses: readonly Diagnosis[],
): Line[] {
  const { diagnoses, incidents, incidentScope } = report;
  const all = [...diagnoses, ...localDiagnoses];
  const problems = all.filter((diagnosis) => !isOk(diagnosis));
  const notices = all.filter(({ isNotice }) => isNotice);
  const passed = all.filter(({ remedy, isNotice }) => !remedy && !isNotice);
  const sections: Line[][] = [
    problems.length === 0
      ? [formatHeadline(report, notices.length > 0)]
      : problems.flatMap(formatDiagnosis),
    notices.flatMap(formatDiagnosis),
    incidents.length === 0 ? [] : [
      {
        text: incidentScope === "deletions"
          ? "recent deletions; `proglog doctor history` also shows elections and other incidents:"
          : "recent incidents; `proglog doctor history` shows all, with evidence:",
      },
      ...incidents.flatMap((incident) =>
        formatExplanation({ ...incident, evidence: [] })
      ),
    ],
    passed.map(({ observation }) => ({ text: `ok  ${observation}` })),
  ];
  return sections.filter((lines) => lines.length > 0)
    .flatMap((lines) => [{ text: "" }, ...lines]).slice(1);
}

function formatDiagnosis(
  { observation, remedy, isNotice }: Diagnosis,
): Line[] {
  return [
    { text: `${isNotice ? "--" : "!!"}  ${observation}`, color: "yellow" },
    ...remedy === undefined ? [] : [{ text: `    ${remedy}` }],
  ];
}

/**
 * Returns the directory of the certificates in use: the local agent's, an invitation's,
 * or else the config directory.
 */
function findCertificateDirectory(
  command: ClientCommand,
  caFile: string,
): string {
  const directory = configDirectory(getEnv);
  const isInvited =
    dirname(dirname(caFile)) === resolve(directory, CONTEXTS_DIRECTORY);
  const isFromAgent = optionSource(command, "tlsCaFile") === "agent";
  return isInvited || isFromAgent ? dirname(caFile) : directory;
}

/** Formats the first line of a report without problems. */
function formatHeadline(report: ClusterReport, hasNotices: boolean): Line {
  if (report.hasWaitingClients) {
    return {
      text: `${WAITING_CLIENTS}; read the notices below`,
      color: "yellow",
    };
  }
  const scope = report.isPartial ? " in what you are permitted to see" : "";
  const text = `no problems found${scope}`;
  // A notice may concern a client that cannot work, so the headline points to it.
  return hasNotices
    ? { text: `${text}, but read the notices below`, color: "yellow" }
    : { text, color: "green" };
}
