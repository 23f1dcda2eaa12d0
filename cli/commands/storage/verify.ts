/** `proglog backup verify` without a file: checks that the archive can restore the cluster. */
import { formatSize } from "../../../core/text/units.ts";
import type { AcceptedLoss, ArchiveReport } from "../../../net/client/mod.ts";
import type { AnyCommand, Command } from "../../options/commander.ts";
import {
  addClientOptions,
  type ClientOptions,
  defineCommand,
  readClientOptions,
} from "../../options/options.ts";
import { withClient } from "../../shared/connection.ts";
import {
  EXIT,
  ExitError,
  printEscaped,
  printJson,
  toPlainJson,
} from "../../terminal/output.ts";
import { StatusLine } from "../../terminal/status_line.ts";
import { formatRestorableRange } from "./storage_status.ts";
import { describeLogName } from "../../shared/partitions.ts";

/** Creates the former `storage verify` command, which takes no file. */
export function verifyCommand(): AnyCommand {
  const command = defineCommand("verify", {
    summary:
      "check that the archive has every object that it needs; exit code 1 if not",
    examples: ["proglog backup verify", "proglog backup verify --deep"],
  });
  return addVerifyOptions(command)
    .action((_, cmd) => verifyArchive(readClientOptions(cmd), cmd.opts()));
}

/** Adds the connection options and --deep. */
export function addVerifyOptions(command: Command) {
  return addClientOptions(command)
    .option(
      "--deep",
      "also read every object of the archive and check its checksums",
      false,
    );
}

/** Verifies the archive and prints the report. Exits with 1 if it has a problem. */
export async function verifyArchive(
  options: ClientOptions,
  { deep }: { readonly deep: boolean },
): Promise<void> {
  const statusLine = new StatusLine();
  const report = await withClient(options, (client) =>
    client.storage.verify({
      deep,
      onProgress: ({ doneObjects, totalObjects, doneBytes, totalBytes }) =>
        statusLine.show(
          `verifying: ${doneObjects} of ${totalObjects} objects, ${
            formatSize(doneBytes)
          } of ${formatSize(totalBytes)}`,
        ),
    })).finally(() => statusLine.clear());
  if (options.json) printJson(toPlainJson(report));
  else for (const line of formatReport(report, { deep })) printEscaped(line);
  if (report.problemCount > 0) throw new ExitError(EXIT.failed);
}

function formatReport(
  report: ArchiveReport,
  { deep }: { readonly deep: boolean },
): string[] {
  const verdict = deep
    ? "the archive is intact"
    : "no object is missing or truncated";
  const { problems, problemCount, packCount, tailCount } = report;
  return [
    ...problems.flatMap(formatProblem),
    ...formatOmitted(problemCount - problems.length, "problems"),
    `${deep ? "checked" : "listed"} ${
      formatSize(report.sizeBytes)
    }; packs: ${packCount}, restore points: ${report.restorePointCount}, tail objects: ${tailCount}`,
    problemCount === 0
      ? `${verdict}; ${formatRestorableRange(report)}`
      : `the archive has ${problemCount} ${
        problemCount === 1 ? "problem" : "problems"
      }`,
  ];
}

function formatProblem(problem: ArchiveReport["problems"][number]): string[] {
  return [`${problem.kind}: ${problem.message}`, ...formatLostRanges(problem)];
}

/** Formats lost offsets as indented lines. */
export function formatLostRanges(
  { lost, lostRangeCount }: AcceptedLoss,
): string[] {
  return [
    ...lost.map(({ log, logId, fromOffset, endOffset }) =>
      `  lost: offsets ${fromOffset} to ${endOffset - 1} of ${
        log === ""
          ? `the deleted partition with ID ${logId}`
          : describeLogName(log)
      }`
    ),
    ...formatOmitted(lostRangeCount - lost.length, "ranges"),
  ];
}

function formatOmitted(count: number, noun: string): string[] {
  return count > 0 ? [`  and ${count} more ${noun}`] : [];
}
