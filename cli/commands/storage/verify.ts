/** `proglog backup verify` without a file: checks that the archive can restore the cluster. */
import { formatSize } from "../../../core/text/units.ts";
import type {
  AcceptedLoss,
  ArchiveReport,
  ProglogClient,
} from "../../../net/client/mod.ts";
import type { ClientOptions } from "../../options/options.ts";
import { withClient } from "../../shared/connection.ts";
import {
  type LogDescriber,
  lookUpDescriptions,
} from "../../shared/partitions.ts";
import {
  EXIT,
  ExitError,
  printEscaped,
  printJson,
  toPlainJson,
} from "../../terminal/output.ts";
import { StatusLine } from "../../terminal/status_line.ts";
import {
  formatEarlierPeriods,
  formatRestorableRange,
} from "./storage_status.ts";

const LOSS_HINT =
  "  `proglog repair accept-loss --dry-run` lists those that no intact block and no node has";

/** Verifies the archive and prints the report. Exits with 1 if it has a problem. */
export async function verifyArchive(
  options: ClientOptions,
  { deep }: { readonly deep: boolean },
): Promise<void> {
  await withClient(options, async (client) => {
    const report = await runVerification(client, { deep });
    if (options.json) printJson(toPlainJson(report));
    else {
      const lost = report.problems.flatMap(({ lost }) => lost);
      const describe = await lookUpDescriptions(
        client,
        lost.map(({ log }) => log),
      );
      for (const line of formatReport(report, describe, { deep })) {
        printEscaped(line);
      }
    }
    if (report.problemCount > 0) throw new ExitError(EXIT.failed);
  });
}

/** Verifies the archive, and shows the progress in the status line. */
function runVerification(
  client: ProglogClient,
  { deep }: { readonly deep: boolean },
): Promise<ArchiveReport> {
  const statusLine = new StatusLine();
  return client.storage.verify({
    deep,
    onProgress: ({ doneObjects, totalObjects, doneBytes, totalBytes }) =>
      statusLine.show(
        `verifying: ${doneObjects} of ${totalObjects} objects, ${
          formatSize(doneBytes)
        } of ${formatSize(totalBytes)}`,
      ),
  }).finally(() => statusLine.clear());
}

function formatReport(
  report: ArchiveReport,
  describe: LogDescriber,
  { deep }: { readonly deep: boolean },
): string[] {
  const gaps = formatEarlierPeriods(report);
  const verdict = deep
    ? gaps.length === 0 ? "the archive is intact" : "every object is intact"
    : "no object is missing or truncated";
  const caveat = deep || report.restorableToMs === 0
    ? ""
    : ", unless an object is damaged inside, which only --deep checks";
  const { problems, problemCount, packCount, tailCount } = report;
  return [
    ...problems.flatMap((problem) => formatProblem(problem, describe)),
    ...formatOmitted(problemCount - problems.length, "problems"),
    `${deep ? "checked" : "listed"} ${
      formatSize(report.sizeBytes)
    }; packs: ${packCount}, restore points: ${report.restorePointCount}, tail objects: ${tailCount}`,
    problemCount === 0
      ? `${verdict}; ${formatRestorableRange(report)}${caveat}`
      : `the archive has ${problemCount} ${
        problemCount === 1 ? "problem" : "problems"
      }. The leader replaces the objects whose contents it still has, so repeat this command in a minute`,
    ...gaps,
  ];
}

function formatProblem(
  problem: ArchiveReport["problems"][number],
  describe: LogDescriber,
): string[] {
  // The ranges cover the whole pack. It may have intact blocks, and a node may have its records.
  return [
    `${problem.kind}: ${problem.message}`,
    ...formatLostRanges(problem, describe, "may be lost"),
    ...problem.lost.length > 0 ? [LOSS_HINT] : [],
  ];
}

/** Formats lost offsets as indented lines. */
export function formatLostRanges(
  { lost, lostRangeCount }: AcceptedLoss,
  describe: LogDescriber,
  label: "lost" | "may be lost" = "lost",
): string[] {
  return [
    ...lost.map(({ log, logId, fromOffset, endOffset }) =>
      `  ${label}: offsets ${fromOffset} to ${endOffset - 1} of ${
        log === "" ? `the deleted partition with ID ${logId}` : describe(log)
      }`
    ),
    ...formatOmitted(lostRangeCount - lost.length, "ranges"),
  ];
}

function formatOmitted(count: number, noun: string): string[] {
  return count > 0 ? [`  and ${count} more ${noun}`] : [];
}
