/**
 * `proglog repair discarded`: prints or deletes the entries that a node saved before
 * it discarded them. The agent may be running.
 */
import { redactCommand } from "../../../core/cluster/access/redaction.ts";
import { dirname, resolve } from "node:path";
import { ProglogError } from "../../../core/errors.ts";
import { decodeEntryRecords } from "../../../core/log/compressed_batch.ts";
import { decodeRecords } from "../../../core/log/record/record_walk.ts";
import {
  type DiscardedFile,
  listDiscardedFiles,
} from "../../../core/replica/stored/discarded_file.ts";
import type { WithholdingReason } from "../../../core/replica/stored/discarded_outcomes.ts";
import {
  readDiscardedEntries,
  type ResolvedEntry,
} from "../../../core/node/read_discarded.ts";
import { logOption, topicOption } from "../../shared/topic_option.ts";
import { createDisk } from "../../../net/os/disk.ts";
import {
  type AnyCommand,
  type CommandWith,
  Option,
  type OptionsOf,
} from "../../options/commander.ts";
import { commandLineOnly, defineCommand } from "../../options/options.ts";
import { addPlanOptions, confirm } from "../../shared/plan.ts";
import {
  printEscaped,
  printNotice,
  writeJsonLines,
} from "../../terminal/output.ts";
import { formatRecordCount } from "../../text/units.ts";
import { recordToJson } from "../records/record_json.ts";
import { findLogDirectories } from "./log_directories.ts";
import { describeLogName } from "../../shared/partitions.ts";

/** Maximum number of offset ranges in a notice. */
const RANGES_MAX = 10;

const EXPLANATIONS: Readonly<Record<WithholdingReason, string>> = {
  aborted: "the transaction was aborted",
  open: "the transaction had not ended",
  partial: "only a part of the transaction was saved",
  kept: "the cluster has kept the transaction",
  unknown: "the outcomes of transactions are unknown",
};

/** The first and last offsets of the runs of withheld records, by reason. */
type WithheldRanges = Map<WithholdingReason, [first: number, last: number][]>;

/** Creates the `proglog repair discarded` command. */
export function discardedCommand(): AnyCommand {
  return declareCommand().action(run);
}

type DiscardedValues = OptionsOf<typeof declareCommand>;

function declareCommand() {
  const command = defineCommand("discarded", {
    summary: "print the records that the cluster lost and this node saved",
    examples: [
      "proglog repair discarded ~/.local/state/proglog",
      "proglog repair discarded ~/.local/state/proglog --topic orders | proglog produce --topic orders --json-input",
      "proglog repair discarded ~/.local/state/proglog --delete",
    ],
  })
    .argument("<dir>", "a data directory; its agent may be running")
    .addOption(commandLineOnly(
      logOption(),
    ))
    .addOption(
      topicOption(
        "print only the committed records of this topic's partition 0, or with NAME/N of partition N, as input for produce --json-input",
      ),
    )
    .addOption(commandLineOnly(new Option(
      "--delete",
      "delete all saved records, which ends their report in health",
    ).conflicts(["log", "topic"])));
  return addPlanOptions(command);
}

async function run(
  directory: string,
  options: DiscardedValues,
  command: CommandWith<DiscardedValues>,
): Promise<void> {
  const disk = createDisk();
  const replicas = findReplicas(directory);
  const files = replicas.flatMap((path) => listDiscardedFiles(disk, path));
  if (files.length === 0) {
    return printNotice(`${directory} has no discarded entries`);
  }
  if (options.delete) return await deleteFiles(command, files);
  const entries = replicas.values().flatMap((path) =>
    readDiscardedEntries(disk, path)
  );
  const log = options.topic ?? options.log;
  if (log === undefined) printAll(entries);
  else printLog(entries, log);
}

/** Returns the directories of the replicas. Throws `not_found` if there are none. */
function findReplicas(directory: string): string[] {
  const disk = createDisk();
  const replicas = findLogDirectories(directory)
    .filter((log) => disk.exists(log))
    .map((log) => dirname(resolve(log)))
    .filter((replica) => disk.exists(`${replica}/log`));
  if (replicas.length > 0) return replicas;
  throw new ProglogError("not_found", `Cannot find a log in ${directory}`);
}

async function deleteFiles(
  command: CommandWith<DiscardedValues>,
  files: readonly DiscardedFile[],
): Promise<void> {
  const plan = files.map(({ path, recordCount }) =>
    `would delete ${path} with ${formatRecordCount(recordCount)}`
  );
  if (command.opts().dryRun) return plan.forEach(printEscaped);
  await confirm(command, () => [...plan, "Delete the saved records?"]);
  const disk = createDisk();
  for (const { path, recordCount } of files) {
    disk.remove(path);
    await disk.syncDirectory(dirname(path));
    printEscaped(`deleted ${path} with ${formatRecordCount(recordCount)}`);
  }
}

/** Prints every command and record. A withheld record has the field `transaction`. */
function printAll(entries: Iterable<ResolvedEntry>): void {
  for (const { entry, log, reasons } of entries) {
    if (entry.kind === "control") {
      const fields = { entry: entry.index, append_time_ms: entry.appendTimeMs };
      const { hex: command, ...notes } = redactCommand(entry.meta);
      printObjects([{ ...fields, command, ...notes }]);
      continue;
    }
    const label = log === undefined ? { log_id: entry.logId } : { log };
    printObjects(
      toRecords(entry).map((record, n) => ({
        ...label,
        ...record,
        transaction: reasons[n],
      })),
    );
  }
}

/** Prints the records of a log that may be appended again, and names the others. */
function printLog(entries: Iterable<ResolvedEntry>, name: string): void {
  const withheld: WithheldRanges = new Map();
  let recordCount = 0;
  try {
    for (const { entry, log, reasons } of entries) {
      if (log !== name) continue;
      recordCount += entry.recordCount;
      printObjects(toRecords(entry).filter((_, n) => reasons[n] === undefined));
      for (const [n, reason] of reasons.entries()) {
        if (reason !== undefined) {
          addOffset(withheld, reason, entry.baseOffset + n);
        }
      }
    }
  } finally {
    printWithheld(withheld);
  }
  if (recordCount === 0) {
    printNotice(`no discarded record belongs to ${describeLogName(name)}`);
  }
}

function addOffset(
  withheld: WithheldRanges,
  reason: WithholdingReason,
  offset: number,
): void {
  const ranges = withheld.get(reason) ?? [];
  const previous = ranges.at(-1);
  if (previous?.[1] === offset - 1) previous[1] = offset;
  else ranges.push([offset, offset]);
  withheld.set(reason, ranges);
}

function printWithheld(withheld: WithheldRanges): void {
  for (const [reason, ranges] of withheld) {
    const count = ranges.reduce(
      (sum, [first, last]) => sum + last - first + 1,
      0,
    );
    const offsets = ranges.slice(0, RANGES_MAX).map(([first, last]) =>
      first === last ? `${first}` : `${first}..${last}`
    ).join(", ");
    const more = ranges.length > RANGES_MAX ? " and more" : "";
    printNotice(
      `withheld ${formatRecordCount(count)} (at ${offsets}${more}): ${
        EXPLANATIONS[reason]
      }`,
    );
  }
}

/** Returns the records of an entry in the form of `consume --json`. */
function toRecords(entry: ResolvedEntry["entry"]): object[] {
  const { baseOffset, appendTimeMs } = entry;
  return decodeRecords(decodeEntryRecords(entry)).map((record, n) =>
    JSON.parse(
      recordToJson({ ...record, offset: baseOffset + n, appendTimeMs }),
    )
  );
}

function printObjects(objects: readonly object[]): void {
  writeJsonLines(
    objects.map((object) => `${JSON.stringify(object)}\n`).join(""),
  );
}
