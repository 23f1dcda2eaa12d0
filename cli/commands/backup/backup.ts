/**
 * `proglog backup`: writes the logs, cursors and producers of a running cluster
 * to a file, or verifies such a file and lists its contents.
 */
import {
  type AnyCommand,
  type CommandWith,
  Option,
  type OptionsOf,
} from "../../options/commander.ts";
import {
  type BackupContents,
  type BackupLog,
  inspectBackup,
} from "./read_backup.ts";
import { type BackupDisk, checkBackupPrefix } from "./backup_file.ts";
import { Pace } from "./throttle.ts";
import {
  type BackupOptions,
  type BackupSummary,
  takeBackup,
  writeBackup,
} from "./take_backup.ts";
import { createClock, createScheduler } from "../../../net/os/clock.ts";
import { createDisk } from "../../../net/os/disk.ts";
import { copyPermissions } from "../../../net/os/files.ts";
import { resolveTarget } from "../../../net/os/replacement.ts";
import { openSeekable } from "../../../net/os/seekable_input.ts";
import {
  isTerminal,
  outputWidth,
  writeStream,
} from "../../../net/os/terminal.ts";
import { ProglogError } from "../../../core/errors.ts";
import { withClient } from "../../shared/connection.ts";
import {
  addClientOptions,
  clientOptionsOf,
  listOption,
  typedOption,
  valueOption,
  verb,
} from "../../options/options.ts";
import {
  jsonText,
  printError,
  printJson,
  printNames,
  printRemark,
} from "../../terminal/output.ts";
import { Progress } from "../../terminal/progress.ts";
import { table } from "../../text/table.ts";
import { localSecond } from "../../text/times.ts";
import { parseSizeBytes, recordsText, sizeText } from "../../text/units.ts";

/** Creates the `proglog backup` command. */
export function backupCommand(): AnyCommand {
  return verb("backup", {
    summary: "back up a running cluster, or verify a backup",
    examples: [
      "proglog backup monday.backup",
      "proglog backup verify monday.backup",
      "proglog backup - | ssh nas 'cat > monday.backup'",
    ],
  })
    .addCommand(takeCommand(), { isDefault: true })
    .addCommand(verifyCommand());
}

function takeCommand(): AnyCommand {
  return declareTake().action(take);
}

type TakeCommand = CommandWith<OptionsOf<typeof declareTake>>;

function declareTake() {
  const command = verb("take", {
    summary: "write logs, cursors and producers to a file",
    examples: [
      "proglog backup take monday.backup",
      "proglog backup take orders.backup --log 'orders/*' --rate 20MiB",
    ],
  }).argument("<file>", "output file; - is standard output");
  return addClientOptions(command)
    .addOption(
      typedOption(
        new Option("--force", "replace the file if it exists").default(false),
      ),
    )
    .addOption(
      typedOption(listOption(
        "--log <pattern>",
        "back up only the logs that match; * matches any text",
        (text) => ({ ok: true, value: text }),
      )),
    )
    .addOption(
      valueOption(
        "--rate <size>",
        "maximum bytes of records per second (default: no limit)",
        parseSizeBytes,
      ),
    );
}

/** The file name that stands for stdin or stdout. */
const STANDARD = "-";

async function take(path: string, _: unknown, own: TakeCommand): Promise<void> {
  const options = clientOptionsOf(own);
  const { log: patterns = ["*"], rate = Infinity, force } = own.opts();
  if (path === STANDARD && isTerminal("stdout")) {
    own.error(
      "cannot write a backup to a terminal: redirect it to a file or a pipe",
    );
  }
  const clock = createClock();
  const pace = { clock, scheduler: createScheduler(), bytesPerSecond: rate };
  let progress: Progress | undefined;
  try {
    const summary = await withClient(options, (client) => {
      const backup: BackupOptions = {
        client,
        patterns,
        pace: new Pace(pace),
        nowMs: clock.wallMs(),
        onBegin: (count) => progress = new Progress("records", count),
        onRecords: (count) => progress?.add(count),
      };
      if (path === STANDARD) return writeBackup(backup, STANDARD_OUTPUT);
      const existing = force ? "replaced" : "refused";
      const target = resolveTarget(path);
      return takeBackup({
        ...backup,
        disk: createDisk(),
        path: target.path,
        existing,
        onWritten: (temporary) => copyPermissions(target, temporary),
      });
    });
    progress?.stop();
    report(path, summary, options.json);
  } finally {
    progress?.stop();
  }
}

const STANDARD_OUTPUT = {
  writeAt: (bytes: Uint8Array): void => {
    if (writeStream("stdout", bytes) === "written") return;
    throw new ProglogError(
      "cancelled",
      "Cannot write the backup: the reader closed the pipe",
      { details: { kind: "output" } },
    );
  },
};

/**
 * Prints the summary of a backup. It goes to stderr if the backup itself was
 * written to stdout.
 */
function report(path: string, summary: BackupSummary, isJson: boolean): void {
  const isBeside = path === STANDARD;
  if (isJson) {
    const json = summaryJson(path, summary);
    return isBeside ? printError(jsonText(json)) : printJson(json);
  }
  const name = isBeside ? "backup" : path;
  for (const line of summaryInWords(name, summary)) {
    if (isBeside) printRemark(line);
    else printNames(line);
  }
}

/** An open backup: `disk.open(path)` returns its content any number of times. */
export interface BackupInput extends Disposable {
  readonly disk: BackupDisk;
  /** The backup's name in messages. */
  readonly path: string;
}

/** Opens a backup in a file, a pipe or standard input ("-"). It may be gzipped. */
export async function openBackup(argument: string): Promise<BackupInput> {
  const path = argument === STANDARD ? "on standard input" : argument;
  const input = await openSeekable(argument, {
    name: `the backup ${path}`,
    checkPrefix: (prefix) => checkBackupPrefix(prefix, path),
  });
  const file = {
    size: () => input.size(),
    readAt: input.readAt.bind(input),
    close: () => undefined,
  };
  return {
    path,
    disk: { open: () => file },
    [Symbol.dispose]: () => input[Symbol.dispose](),
  };
}

function summaryJson(path: string, summary: BackupSummary) {
  return {
    file: path,
    cluster_id: summary.clusterId,
    index: summary.index,
    logs: summary.logCount,
    records: summary.recordCount,
    expired_records: summary.expiredCount,
    record_bytes: summary.recordBytes,
    file_bytes: summary.fileBytes,
  };
}

function* summaryInWords(path: string, summary: BackupSummary) {
  const { logCount, recordCount, expiredCount, index, clusterId } = summary;
  yield `${path}: ${
    recordsText(recordCount)
  } of ${logCount} logs, as of entry ${index} of cluster ${clusterId}`;
  yield `${sizeText(summary.recordBytes)} of records in ${
    sizeText(summary.fileBytes)
  }`;
  if (expiredCount > 0) {
    yield `retention deleted ${
      recordsText(expiredCount)
    } before the backup reached them`;
  }
}

function verifyCommand(): AnyCommand {
  return verb("verify", {
    summary: "check the integrity of a backup and list its contents",
    examples: ["proglog backup verify monday.backup --json"],
  })
    .argument(
      "<file>",
      "a file written by `proglog backup`; - is standard input",
    )
    .option("--json", "print JSON", false)
    .action(async (path: string, { json }) => {
      using backup = await openBackup(path);
      const contents = await inspectBackup(backup.disk, backup.path);
      if (json) printJson(contentsJson(contents));
      else for (const line of contentsInWords(contents)) printNames(line);
    });
}

function contentsJson({ head, logs, sections, fileBytes }: BackupContents) {
  return {
    backup_id: head.backupId,
    cluster_id: head.clusterId,
    index: head.index,
    created_ms: head.createdMs,
    version: head.version,
    file_bytes: fileBytes,
    logs: logs.map((log) => ({
      name: log.name,
      lowest_offset: log.firstOffset,
      next_offset: log.nextOffset,
      record_bytes: log.recordBytes,
    })),
    cursors: sections.cursors.size,
  };
}

/** Yields lines that describe the contents of a backup. */
export function* contentsInWords(contents: BackupContents) {
  const { head, logs, sections } = contents;
  const when = localSecond(head.createdMs);
  yield `backup of ${when}, as of entry ${head.index} of cluster ${head.clusterId}`;
  const rows = logs.map(rowOf);
  yield* table([["LOG", "OFFSETS", "RECORDS", "SIZE"], ...rows], {
    width: outputWidth(),
    spare: ["OFFSETS", "SIZE"],
  });
  yield `${sections.cursors.size} cursors`;
}

function rowOf({ name, firstOffset, nextOffset, recordBytes }: BackupLog) {
  const count = nextOffset - firstOffset;
  const offsets = count === 0 ? "-" : `${firstOffset} .. ${nextOffset - 1}`;
  return [name, offsets, `${count}`, sizeText(recordBytes)];
}
