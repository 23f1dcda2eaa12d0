/**
 * `proglog doctor`: checks this machine and all nodes for current and upcoming
 * problems, and suggests fixes. Exits with 3 if it finds a problem, and with 1
 * if no agent responds.
 */
import type { AnyCommand } from "../../options/commander.ts";
import { isProglogError } from "../../../core/errors.ts";
import { configDirectory } from "../../../net/auth/security_files.ts";
import { environment } from "../../../net/os/process.ts";
import { findProblems } from "./cluster_findings.ts";
import { takeClusterSnapshot } from "./cluster_snapshot.ts";
import { withClient } from "../../shared/connection.ts";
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
  type ClientOptions,
  defineCommand,
  readClientOptions,
} from "../../options/options.ts";
import { EXIT, ExitError, printJson } from "../../terminal/output.ts";
import { checkQueues } from "../../shared/queue_findings.ts";
import { type Line, printLines } from "../../terminal/lines.ts";
import { checkStockGrpcClient } from "./grpc_check.ts";

/** Creates the `proglog doctor` command. */
export function doctorCommand(): AnyCommand {
  const command = defineCommand("doctor", {
    summary: "diagnose this machine and all nodes, and suggest fixes",
    examples: ["proglog doctor", "proglog doctor --dir /var/lib/proglog"],
  });
  return addClientOptions(command)
    .option(
      "--dir <path>",
      "directory in which to measure disk sync latency",
      ".",
    )
    .action(async (_, cmd) => {
      const options = readClientOptions(cmd);
      const local = [
        ...(options.tls ? checkCertificates(configDirectory(environment)) : []),
        checkOpenFiles(),
        await checkDisk(cmd.opts().dir),
      ];
      const { isReached, found } = await checkCluster(options);
      const all = [...local, ...found];
      if (options.json) {
        printJson({
          diagnoses: all.map((diagnosis) => ({
            ok: isOk(diagnosis),
            what: diagnosis.what,
            ...(diagnosis.remedy !== undefined && { remedy: diagnosis.remedy }),
          })),
        });
      } else printLines(all.flatMap(formatDiagnosis));
      if (!isReached) throw new ExitError(EXIT.failed);
      if (!all.every(isOk)) throw new ExitError(EXIT.needsAttention);
    });
}

async function checkCluster(
  options: ClientOptions,
): Promise<{ isReached: boolean; found: Diagnosis[] }> {
  try {
    const snapshot = await takeClusterSnapshot(options);
    const members = await withClient(options, (client) => client.members());
    const gossip = new Map(
      members.map(({ tags, address }) => [tags["node_id"] ?? "", address]),
    );
    const nodes = await checkNodes(snapshot, { ...options, gossip });
    const findings = findProblems(snapshot, Date.now()).map((finding) => ({
      what: `${
        finding.node === "" ? "the cluster" : finding.node
      }: ${finding.problem}`,
      remedy: finding.remedy,
    }));
    const queues = (await checkQueues(snapshot, options)).map((finding) => ({
      what: `${finding.subject}: ${finding.problem}`,
      remedy: finding.remedy,
      isHistorical: finding.kind === "deleted_jobs",
    }));
    const grpc = await checkStockGrpcClient(options);
    return {
      isReached: true,
      found: [...nodes, ...grpc, ...findings, ...queues],
    };
  } catch (error) {
    if (!isProglogError(error)) throw error;
    const found = [{ what: error.message, remedy: findHint(error, "doctor") }];
    return { isReached: false, found };
  }
}

function isOk({ remedy, isHistorical = false }: Diagnosis): boolean {
  return remedy === undefined || isHistorical;
}

function formatDiagnosis({ what, remedy, isHistorical }: Diagnosis): Line[] {
  if (remedy === undefined) return [{ text: `ok  ${what}` }];
  return [
    { text: `${isHistorical ? "--" : "!!"}  ${what}`, color: "yellow" },
    { text: `    ${remedy}` },
  ];
}
