/** Turns the problems of a node into findings, which add a remedy. */
import { RENEWAL_REMEDY } from "../../terminal/certificate_remedies.ts";
import { unreachable } from "../../../core/assert.ts";
import type { GetStatusResponse } from "../../../net/rpc/gen/proglog/v1/admin_pb.ts";
import { findArchiveRemedy } from "../../terminal/archive_remedies.ts";
import { hasFullDisk, type NodeProblem } from "../../shared/node_problems.ts";
import type { Finding } from "./finding.ts";
import { getTableRemedy } from "../../shared/table_usage.ts";
import { formatCommand } from "../../text/command_line.ts";
import { formatSize } from "../../../core/text/units.ts";

/** The size of a node's records below which a trim cannot relieve a full disk. */
const TRIMMABLE_BYTES_MIN = 10e6;

/** Returns the warnings for the problems of the node with this name and status. */
export function toFindings(
  node: string,
  status: GetStatusResponse,
  problems: Iterable<NodeProblem>,
): Finding[] {
  return Array.from(problems, (problem) => ({
    severity: "care",
    node,
    problem: describeProblem(problem),
    remedy: getRemedy(problem, status),
    ...(problem.table !== undefined && { table: problem.table }),
    ...(problem.kind === "ca" && { setting: "ca" }),
    ...(problem.kind === "throttled" && { throttled: true }),
    ...(problem.kind === "low_memory" && { memory: true }),
    ...(problem.kind === "restoring" && { restore: true }),
    ...(problem.transaction !== undefined &&
      { transaction: problem.transaction }),
  }));
}

/** Describes a problem, without the advice that its remedy repeats. */
function describeProblem({ kind, summary, detail }: NodeProblem): string {
  if (detail === undefined) return summary;
  return `${summary}: ${
    kind === "drained" ? detail.replace(/; run .*/, "") : detail
  }`;
}

function getRemedy(
  { kind, table }: Pick<NodeProblem, "kind" | "table">,
  status: GetStatusResponse,
): string {
  const { nodeName, storage, dataDirectory } = status;
  switch (kind) {
    case "certificate":
      return `${RENEWAL_REMEDY}. Nodes reload them without a restart`;
    case "ca":
      return "Renewal does not extend the CA. On the machine with ca-key.pem, replace it with `proglog certs rotate-ca`. With your own CA, install its new certificate";
    case "certificate_usable":
      return "Replace the file, or add its CA to the CA file of every node, before the agent restarts. It reloads them without a restart";
    case "low_disk":
      return getSpaceRemedy(storage, dataDirectory);
    case "low_memory":
      return "Restart it with a higher memory limit or --memory-budget; `proglog cluster usage` shows its tables and pools";
    case "saturated":
      return "Let producers send larger batches (linger.ms), move consumers to followers (client.rack, or --kafka-offload busy), or give the node a faster core of its own. More cores do not raise this limit";
    case "restoring":
      return "If `proglog backup restore` is no longer running, run it again with the same arguments";
    case "retention_paused":
      return "Read the records or raise the limits, and then run `proglog topics release --all`; --dry-run shows what that deletes";
    case "full_table":
      return getTableRemedy(table);
    case "disk_writable":
      return "Appends resume automatically when the cause is fixed";
    case "records_complete":
      return "It fetches them from the leader. If every node lacks them, accept the loss with `proglog topics trim`";
    case "access_current":
      return hasFullDisk(status)
        ? "It serves requests again when its disk accepts writes"
        : "Restore its contact with a leader, or repair its damage. To use its last rules, restart it with --access-max-age never";
    case "drained":
      return `Run \`${
        formatCommand("cluster drain", [nodeName])
      } --end\` to resume`;
    case "stopping":
      return "Start it again when it has stopped";
    case "failed_check":
      return "The check passes again when its cause is fixed";
    case "damaged_log":
      return `See them with \`${
        formatCommand("status", [nodeName])
      }\`; the node repairs them from other nodes that have the entries`;
    case "at_risk":
      return "Let it finish its repair before you restart it";
    case "discarded":
      return `On its machine, print them with \`${
        formatCommand("repair discarded", [dataDirectory])
      }\` and produce again those that you need; then add --delete to dismiss this report`;
    case "late_erasure":
      return "Run `proglog cluster pack`, which shows what blocks the erasure";
    case "packing":
      return "Packing resumes automatically when the cause is fixed; until then the segments grow";
    case "throttled":
      return "The throttle ends when packing catches up. Check that node's CPU, disk and connection to the archive; a larger --local-bytes absorbs longer bursts";
    case "open_transaction":
      return "Restart its producer, or discard its records with `proglog cluster transactions abort ID`; `proglog cluster transactions` lists all open ones";
    case "damaged_pack":
      return storage?.archive === undefined
        ? "It copies packs from nodes that have them. If every node lacks one, run `proglog repair accept-loss`"
        : "Run `proglog backup verify --deep` to list the affected records, then restore the objects, and wait a minute for this report to end. If they are lost, run `proglog repair accept-loss`";
    case "archive":
      return findArchiveRemedy(storage?.backup?.problem) ??
        findOwnerRemedy(storage) ??
        "The backup resumes automatically when the cause is fixed. Until then, archived records may be unreadable, adding a job with an ID can fail, and waiting jobs and schedules can stall";
    case "archive_access":
      return getAccessRemedy(storage?.archive?.url ?? "");
    case "late_backup":
      return "Check the archive and the network to it; a restore would lack the newest records";
    default:
      return unreachable(kind);
  }
}

/** Returns the remedy for a nearly full disk, which depends on what fills it. */
function getSpaceRemedy(
  storage: GetStatusResponse["storage"],
  dataDirectory: string,
): string {
  const trim =
    "`proglog topics list` shows the largest topics, and `proglog topics trim NAME --before AGE` deletes old records";
  if (storage === undefined) return `Free space: ${trim}`;
  const usedBytes = Number(storage.segmentBytes + storage.localPackBytes);
  const used = formatSize(usedBytes);
  return usedBytes < TRIMMABLE_BYTES_MIN
    ? `Its records take only ${used}, so delete other files from the disk of ${dataDirectory}, or enlarge it`
    : `Its records take ${used}. Delete other files from that disk, or trim: ${trim}`;
}

/** Returns the remedy if the leader may not access the files of a directory archive. */
function findOwnerRemedy(
  storage: GetStatusResponse["storage"],
): string | undefined {
  const url = storage?.archive?.url ?? "";
  const isDenied = /permission denied/i.test(storage?.backup?.error ?? "");
  return url.startsWith("file://") && isDenied
    ? `Give the files in ${
      url.slice("file://".length)
    } to the agent's user, with \`chown -R\`. A restore or a repair that ran as root may have created them`
    : undefined;
}

/** Returns the remedy for a node that cannot use the archive at `url`. */
function getAccessRemedy(url: string): string {
  if (!url.startsWith("file://")) {
    return "Give it the same AWS_* and proxy variables as the leader, and check its network";
  }
  const directory = url.slice("file://".length);
  return `Mount the directory on that node, and let the agent write to it. With systemd, add ReadWritePaths=${directory} to the unit, and restart it`;
}
