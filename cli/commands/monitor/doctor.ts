/**
 * `proglog doctor`: checks this machine and all nodes for current and upcoming
 * problems, and suggests fixes. Exits with 3 if it finds a problem, and with 1
 * if no agent responds.
 */
import type { AnyCommand } from "../../options/commander.ts";
import { isProglogError } from "../../../core/errors.ts";
import { configDirectory } from "../../../net/auth/security_files.ts";
import { environment } from "../../../net/os/process.ts";
import { findingsOf } from "./cluster_findings.ts";
import { lookAtCluster } from "./cluster_snapshot.ts";
import { withClient } from "../../shared/connection.ts";
import {
  type Diagnosis,
  ofCertificates,
  ofDisk,
  ofNodes,
  ofOpenFiles,
} from "./diagnoses.ts";
import { hintFor } from "../../terminal/hints.ts";
import {
  addClientOptions,
  type ClientOptions,
  clientOptionsOf,
  verb,
} from "../../options/options.ts";
import { EXIT, printJson, Verdict } from "../../terminal/output.ts";
import { checkQueues } from "../../shared/queue_findings.ts";
import { type Line, printLines } from "../../terminal/lines.ts";

/** Creates the `proglog doctor` command. */
export function doctorCommand(): AnyCommand {
  const command = verb("doctor", {
    summary: "diagnose this machine and all nodes, and suggest fixes",
    examples: ["proglog doctor", "proglog doctor --dir /var/lib/proglog"],
  });
  return addClientOptions(command)
    .option(
      "--dir <path>",
      "directory in which to measure disk sync latency",
      ".",
    )
    .action(async (_, own) => {
      const options = clientOptionsOf(own);
      const here = [
        ...(options.tls ? ofCertificates(configDirectory(environment)) : []),
        ofOpenFiles(),
        await ofDisk(own.opts().dir),
      ];
      const { isReached, found } = await ofCluster(options);
      const all = [...here, ...found];
      if (options.json) {
        printJson({
          diagnoses: all.map((diagnosis) => ({
            ok: isOk(diagnosis),
            what: diagnosis.what,
            ...(diagnosis.remedy !== undefined && { remedy: diagnosis.remedy }),
          })),
        });
      } else printLines(all.flatMap(linesOf));
      if (!isReached) throw new Verdict(EXIT.failed);
      if (!all.every(isOk)) throw new Verdict(EXIT.care);
    });
}

async function ofCluster(
  options: ClientOptions,
): Promise<{ isReached: boolean; found: Diagnosis[] }> {
  try {
    const look = await lookAtCluster(options);
    const members = await withClient(options, (client) => client.members());
    const gossip = new Map(
      members.map(({ tags, address }) => [tags["node_id"] ?? "", address]),
    );
    const nodes = await ofNodes(look, { ...options, gossip });
    const findings = findingsOf(look, Date.now()).map((one) => ({
      what: `${one.node === "" ? "the cluster" : one.node}: ${one.problem}`,
      remedy: one.remedy,
    }));
    const queues = (await checkQueues(look, options)).map((one) => ({
      what: `${one.subject}: ${one.problem}`,
      remedy: one.remedy,
      isHistorical: one.kind === "deleted_jobs",
    }));
    return { isReached: true, found: [...nodes, ...findings, ...queues] };
  } catch (error) {
    if (!isProglogError(error)) throw error;
    const found = [{ what: error.message, remedy: hintFor(error, "doctor") }];
    return { isReached: false, found };
  }
}

function isOk({ remedy, isHistorical = false }: Diagnosis): boolean {
  return remedy === undefined || isHistorical;
}

function linesOf({ what, remedy, isHistorical }: Diagnosis): Line[] {
  if (remedy === undefined) return [{ text: `ok  ${what}` }];
  return [
    { text: `${isHistorical ? "--" : "!!"}  ${what}`, colour: "yellow" },
    { text: `    ${remedy}` },
  ];
}
