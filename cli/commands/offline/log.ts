/**
 * The subcommands of `proglog repair` that verify, repair, dump and upgrade the
 * data files of a stopped node.
 */
import { redactCommand } from "../../../core/cluster/access/redaction.ts";
import { listNames } from "../../../net/os/files.ts";
import type { AnyCommand, OptionsOf } from "../../options/commander.ts";
import { basename, dirname, join, resolve } from "node:path";
import { ProglogError } from "../../../core/errors.ts";
import { defineCommand } from "../../options/options.ts";
import {
  printEscaped,
  printJson,
  printLine,
  printNotice,
  writeJsonLines,
} from "../../terminal/output.ts";
import {
  type DumpLine,
  dumpLogFiles,
} from "../../../core/log/recovery/dump.ts";
import {
  repairLogFiles,
  type RepairOptions,
} from "../../../core/log/recovery/repair_files.ts";
import { verifyLogFiles } from "../../../core/log/recovery/verify.ts";
import { createDisk } from "../../../net/os/disk.ts";
import { createOfflineDisk } from "../../shared/file_owners.ts";
import { formatTable } from "../../text/table.ts";
import { createRandom } from "../../../net/os/random.ts";
import { markTransactions } from "../../../core/node/dump_transactions.ts";
import { upgradeData, type UpgradeResult } from "../../../core/node/upgrade.ts";
import {
  dumpManifest,
  verifyPackFiles,
} from "../../../core/node/inspect_packs.ts";
import { Progress } from "../../terminal/progress.ts";
import { findLogDirectories } from "./log_directories.ts";

/** Creates the `proglog repair verify` command. */
export function verifyCommand(): AnyCommand {
  return defineCommand("verify", {
    summary:
      "check the files of a stopped node and print a JSON report; exit code 1 if it is damaged",
    examples: ["proglog repair verify ~/.local/state/proglog"],
  })
    .argument("<dir>", "a data directory, or the directory of one log in it")
    .action(async (directory: string) => {
      const damaged: string[] = [];
      for (const log of findLogDirectories(directory)) {
        if (!await verifyLog(log, printLine)) damaged.push(log);
      }
      if (damaged.length === 0) return;
      throw new ProglogError(
        "corrupt",
        `Found damage in ${damaged.join(" and ")}`,
        {
          details: { kind: "log_files" },
        },
      );
    });
}

/** Creates the `proglog repair log` command. */
export function repairCommand(): AnyCommand {
  return declareRepairCommand().action(repair);
}

function declareRepairCommand() {
  return defineCommand("log", {
    summary: "replace damaged entries with those from a copy of the log",
    examples: [
      "proglog repair log ~/.local/state/proglog",
      "proglog repair log ~/.local/state/proglog --from /backup --dry-run",
      "proglog repair log ~/.local/state/proglog --from /backup",
    ],
  })
    .argument("<dir>", "a data directory, or the directory of one log in it")
    .option(
      "--from <dir>",
      "a copy of this log, or another node's log; without it, only list what is lost",
    )
    .option(
      "--dry-run",
      "list what would be repaired, without changing anything",
    );
}

async function repair(
  directory: string,
  options: OptionsOf<typeof declareRepairCommand>,
): Promise<void> {
  const { from, dryRun } = options;
  const copies = from === undefined ? [] : findLogDirectories(from);
  const logs = findLogDirectories(directory);
  const damaged: string[] = [];
  for (const log of logs) {
    const copy = copies.length === 1
      ? copies[0]
      : copies.find((path) =>
        basename(dirname(path)) === basename(dirname(log))
      );
    const isIntact = await repairLog({
      directory: log,
      from: copy,
      mode: copy === undefined || dryRun ? "dry_run" : "repair",
    }, printLine);
    if (!isIntact) damaged.push(log);
    if (listNames(join(dirname(log), "packs")) !== undefined) {
      printNotice(
        "packs were not checked: `proglog repair verify` checks them, and a running agent copies a damaged one from another node",
      );
    }
  }
  if (damaged.length === 0) return;
  throw new ProglogError(
    "corrupt",
    `Found damage in ${damaged.join(" and ")}`,
    { details: { kind: "log_files" } },
  );
}

/** Creates the `proglog repair dump` command. */
export function dumpCommand(): AnyCommand {
  return defineCommand("dump", {
    summary: "print every segment, entry and record as a line of JSON",
    examples: ["proglog repair dump ~/.local/state/proglog | head"],
  })
    .argument("<dir>", "a data directory, or the directory of one log in it")
    .action(async (directory: string) => {
      const write = (line: string) => writeJsonLines(`${line}\n`);
      for (const log of findLogDirectories(directory)) {
        await dumpLog(log, write);
      }
    });
}

/** A function that prints one line. `line` does not include the line break. */
type WriteLine = (line: string) => void;

/**
 * Checks every byte of the log in `directory` and of the packs beside it, writes
 * a JSON report, and resolves to whether they are intact. Rejects with
 * `not_found` or `corrupt` if the log cannot be read.
 */
async function verifyLog(
  directory: string,
  write: WriteLine,
): Promise<boolean> {
  const disk = createDisk();
  const summary = verifyLogFiles(disk, directory);
  const packs = await verifyPackFiles(disk, dirname(resolve(directory)));
  const ok = summary.damage.length === 0 && (packs?.damage.length ?? 0) === 0;
  write(JSON.stringify({ ok, ...summary, packs }));
  if (packs !== undefined && packs.archived > 0) {
    printNotice(
      "the packs in the archive were not checked: `proglog backup verify` checks them",
    );
  }
  return ok;
}

/**
 * Repairs the log in `options.directory` from the copy in `options.from`, and
 * writes a table with a row for each damaged range. Returns true if no entries
 * are lost.
 */
async function repairLog(
  options: RepairOptions,
  write: WriteLine,
): Promise<boolean> {
  const rows: string[][] = [];
  let isIntact = true;
  for await (const finding of repairLogFiles(createOfflineDisk(), options)) {
    const { range, outcome, reason } = finding;
    if (outcome === "lost") isIntact = false;
    const { firstIndex, lastIndex } = range;
    rows.push([
      OUTCOME_LABELS[outcome],
      `${firstIndex}..${lastIndex}`,
      String(range.position),
      range.file,
      reason === "" ? range.reason : `${range.reason}; ${reason}`,
    ]);
  }
  const headings = ["OUTCOME", "ENTRIES", "POSITION", "FILE", "REASON"];
  if (rows.length === 0) write(`${options.directory}: nothing is damaged`);
  else for (const line of formatTable([headings, ...rows])) write(line);
  return isIntact;
}

const OUTCOME_LABELS = {
  repaired: "repaired",
  repairable: "can be repaired",
  lost: "lost",
} as const;

/**
 * Writes one JSON object for each segment, entry, record and damaged range, and
 * then one for each range of records in a pack.
 */
async function dumpLog(directory: string, write: WriteLine): Promise<void> {
  const disk = createDisk();
  const replica = { disk, directory: dirname(resolve(directory)) };
  const lines = markTransactions(
    dumpLogFiles(disk, directory).map(redactLine),
    {
      ...replica,
      onUnmarked: () =>
        printNotice(
          "the outcomes of transactions cannot be read, so aborted records are not marked",
        ),
    },
  );
  for (const line of lines) write(JSON.stringify(line));
  let hasPacks = false;
  for await (const line of dumpManifest(disk, replica.directory)) {
    write(JSON.stringify(line));
    hasPacks = true;
  }
  if (!hasPacks) return;
  printNotice(
    "the records in packs are listed only by their offsets: read them with `proglog consume`",
  );
}

interface UpgradeReport extends UpgradeResult {
  readonly from: string;
  readonly to: string;
}

/**
 * Creates the `proglog repair upgrade` command, which converts a data directory from the
 * legacy format 1 to the current format. The old files are left unchanged, so
 * the older version can still open them.
 */
export function upgradeCommand(): AnyCommand {
  return declareUpgradeCommand().action(upgrade);
}

function declareUpgradeCommand() {
  return defineCommand("upgrade", {
    summary: "convert the data of an older version; the old files are kept",
    examples: [
      "proglog repair upgrade ~/.proglog/data",
      "proglog repair upgrade /old/data --to /var/lib/proglog",
    ],
  })
    .argument(
      "<dir...>",
      "data directories of stopped nodes: convert every node of a cluster",
    )
    .option(
      "--to <dir>",
      "directory for the new files (default: next to the old ones)",
    )
    .option("--json", "print JSON", false);
}

async function upgrade(
  directories: readonly string[],
  { to, json }: OptionsOf<typeof declareUpgradeCommand>,
  command: AnyCommand,
): Promise<void> {
  if (to !== undefined && directories.length > 1) {
    command.error(
      "--to accepts only one source directory: convert them one at a time",
    );
  }
  for (const directory of directories) {
    const from = resolve(directory);
    const upgraded = await upgradeDirectory(from, resolve(to ?? directory));
    if (json) printJson(upgradeToJson(upgraded));
    else for (const line of formatUpgrade(upgraded)) printEscaped(line);
  }
}

async function upgradeDirectory(
  from: string,
  to: string,
): Promise<UpgradeReport> {
  let progress: Progress | undefined;
  try {
    const result = await upgradeData({
      disk: createOfflineDisk(),
      random: createRandom(),
      from,
      to,
      onBegin: (inputBytes) => {
        progress = new Progress("records", { inputBytes });
      },
      onProgress: ({ sizeBytes, recordCount }) => {
        progress?.add(recordCount, sizeBytes);
        progress?.addInputBytes(sizeBytes);
      },
    });
    return { ...result, from, to };
  } finally {
    progress?.stop();
  }
}

function* formatUpgrade({ from, to, outcome, recordCount }: UpgradeReport) {
  if (outcome === "done_before") {
    yield `${to}: already in the current format`;
    return;
  }
  yield `${to}: converted ${recordCount} records to the current format`;
  yield `start its agent with --data-dir ${to}; once it works, you can delete the old files in ${from}/logs`;
}

function upgradeToJson(
  { from, to, outcome, entryCount, recordCount }: UpgradeReport,
) {
  return { from, to, outcome, entries: entryCount, records: recordCount };
}

/** Removes the hashes of credentials from a line of a dump. */
function redactLine(line: DumpLine): DumpLine {
  if (line["entryKind"] !== "control") return line;
  const { hex: meta, ...notes } = redactCommand(
    Uint8Array.fromHex(line["meta"] as string),
  );
  return { ...line, meta, ...notes };
}
