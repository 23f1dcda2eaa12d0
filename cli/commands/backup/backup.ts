/**
 * `proglog backup`: writes the logs, cursors and producers of a running cluster
 * to a file, or verifies such a file and lists its contents.
 */
import { statSync } from "node:fs";
import { formatSize } from "../../../core/text/units.ts";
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
import { verifyArchive } from "../storage/verify.ts";
import { Throttle } from "./throttle.ts";
import {
  type BackupOptions,
  type BackupSummary,
  takeBackup,
  writeBackup,
} from "./take_backup.ts";
import { describePartialTopics } from "./partial_topics.ts";
import { describeMissingStores } from "./stored_jobs.ts";
import { createClock, createScheduler } from "../../../net/os/clock.ts";
import { createDisk } from "../../../net/os/disk.ts";
import { copyPermissions } from "../../../net/os/files.ts";
import { resolveTarget } from "../../../net/os/replacement.ts";
import {
  openSeekable,
  type SeekableInput,
} from "../../../net/os/seekable_input.ts";
import {
  isTerminal,
  outputWidth,
  writeStream,
} from "../../../net/os/terminal.ts";
import { getSystemCode } from "../../../net/os/system_error.ts";
import { ProglogError } from "../../../core/errors.ts";
import { isArchiveUrl } from "../../shared/archive_restore.ts";
import { logListOption } from "../../shared/topic_option.ts";
import { withClient } from "../../shared/connection.ts";
import {
  addClientOptions,
  commandLineOnly,
  defineCommand,
  limitActiveOptions,
  listOption,
  readClientOptions,
  valueOption,
} from "../../options/options.ts";
import {
  printError,
  printEscaped,
  printJson,
  printNotice,
  toSafeJson,
} from "../../terminal/output.ts";
import { Progress } from "../../terminal/progress.ts";
import { formatTable } from "../../text/table.ts";
import { formatLocalSeconds } from "../../text/times.ts";
import {
  formatRecordCount,
  type Parsed,
  parseSizeBytes,
  parseText,
} from "../../text/units.ts";
import { formatAccess, reportAccess } from "../../shared/access_report.ts";
import { partitionLogName } from "../../../core/cluster/topics/topic_rules.ts";
import { formatCount } from "../../shared/queue_table.ts";

/** Creates the `proglog backup take` command. */
export function takeCommand(): AnyCommand {
  return declareTakeCommand().action(runBackup);
}

type TakeCommand = CommandWith<OptionsOf<typeof declareTakeCommand>>;

function declareTakeCommand() {
  const command = defineCommand("take", {
    summary: "write topics, readers and producers to a file",
    examples: [
      "proglog backup take monday.backup",
      "proglog backup - | ssh nas 'cat > monday.backup'",
      "proglog backup take orders.backup --topic 'orders/*' --rate 20MiB",
    ],
  }).argument("<file>", "output file; - is standard output");
  return addClientOptions(command)
    .addOption(
      commandLineOnly(
        new Option("--force", "replace the file if it exists").default(false),
      ),
    )
    .addOption(
      commandLineOnly(listOption(
        "-t, --topic <pattern>",
        "back up only the topics that match; * matches any text",
        parseText,
      )),
    )
    .addOption(logListOption((value) => ({ ok: true, value })))
    .addOption(
      commandLineOnly(listOption(
        // Commander marks a value as optional if its placeholder has a square bracket.
        "--start <topic=offset>",
        "leave out the records before an offset, such as lost ones; write TOPIC:N=OFFSET for partition N",
        parseStart,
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

function parseStart(text: string): Parsed<readonly [string, number]> {
  const [, topic, partition = 0, offset] =
    /^(.+?)(?::(\d{1,4}))?=(\d{1,15})$/.exec(text) ?? [];
  return topic === undefined
    ? {
      ok: false,
      message: "expected TOPIC[:PARTITION]=OFFSET, such as orders=1000",
    }
    : {
      ok: true,
      value: [partitionLogName(topic, Number(partition)), Number(offset)],
    };
}

/** The file name that stands for stdin or stdout. */
const STDIO_PATH = "-";

async function runBackup(
  path: string,
  _: unknown,
  cmd: TakeCommand,
): Promise<void> {
  const options = readClientOptions(cmd);
  const { log, topic, start, rate = Infinity, force } = cmd.opts();
  const patterns = topic ?? log ?? ["*"];
  if (path === STDIO_PATH && isTerminal("stdout")) {
    cmd.error(
      "cannot write a backup to a terminal: redirect it to a file or a pipe",
    );
  }
  checkIsNoUrl(path, "To back up continuously, use `proglog backup enable`");
  const clock = createClock();
  const throttleOptions = {
    clock,
    scheduler: createScheduler(),
    bytesPerSecond: rate,
  };
  let progress: Progress | undefined;
  try {
    const summary = await withClient(options, (client) => {
      const backupOptions: BackupOptions = {
        client,
        patterns,
        startOffsets: new Map(start),
        throttle: new Throttle(throttleOptions),
        nowMs: clock.wallMs(),
        onBegin: (count) => progress = new Progress("records", count),
        onRecords: (count) => progress?.add(count),
      };
      if (path === STDIO_PATH) {
        return writeBackup(backupOptions, STANDARD_OUTPUT);
      }
      const ifExists = force ? "replace" : "fail";
      const target = resolveTarget(path);
      return takeBackup({
        ...backupOptions,
        disk: createDisk(),
        path: target.path,
        ifExists,
        onWritten: (temporaryPath) => copyPermissions(target, temporaryPath),
      });
    });
    progress?.stop();
    printSummary(path, summary, options.json);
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
function printSummary(
  path: string,
  summary: BackupSummary,
  isJson: boolean,
): void {
  const usesStdout = path === STDIO_PATH;
  for (const warning of summary.warnings) printNotice(warning);
  if (isJson) {
    const json = summaryToJson(path, summary);
    return usesStdout ? printError(toSafeJson(json)) : printJson(json);
  }
  const name = usesStdout ? "backup" : path;
  for (const line of formatSummary(name, summary)) {
    if (usesStdout) printNotice(line);
    else printEscaped(line);
  }
}

/**
 * An opened backup. It can be read repeatedly through `disk.open(path)`, even
 * if it came from a pipe.
 */
export interface BackupInput extends Disposable {
  readonly disk: BackupDisk;
  /** The backup's name in messages. */
  readonly path: string;
}

/** Opens a backup in a file, a pipe or standard input ("-"). It may be gzipped. */
export async function openBackup(argument: string): Promise<BackupInput> {
  const path = argument === STDIO_PATH ? "on standard input" : argument;
  const input = await openSeekable(argument, {
    name: `the backup ${path}`,
    checkPrefix: (prefix) => checkBackupPrefix(prefix, path),
  });
  return toBackupInput(input, path);
}

/** Returns the backup in an open file, which it takes over. `path` names it in messages. */
export function toBackupInput(input: SeekableInput, path: string): BackupInput {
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

function summaryToJson(path: string, summary: BackupSummary) {
  return {
    file: path,
    cluster_id: summary.clusterId,
    index: summary.index,
    logs: summary.logCount,
    records: summary.recordCount,
    expired_records: summary.expiredCount,
    ...(summary.openCount > 0 && { open_records: summary.openCount }),
    ...(summary.hasAccess && { has_access: true }),
    record_bytes: summary.recordBytes,
    file_bytes: summary.fileBytes,
  };
}

function* formatSummary(path: string, summary: BackupSummary) {
  const { logCount, recordCount, expiredCount, index, clusterId } = summary;
  yield `${path}: ${formatRecordCount(recordCount)} of ${
    formatCount(logCount, "partition")
  }, as of entry ${index} of cluster ${clusterId}`;
  yield `${formatSize(summary.recordBytes)} of records in ${
    formatSize(summary.fileBytes)
  }`;
  if (summary.hasAccess) {
    yield "it contains the cluster's access, with the hashes of tokens and passwords";
  }
  if (summary.openCount > 0) {
    yield `a restore omits ${
      formatRecordCount(summary.openCount)
    } of open transactions`;
  }
  if (expiredCount > 0) {
    yield `a trim or retention deleted ${
      formatRecordCount(expiredCount)
    } before the backup reached them`;
  }
}

/** Creates the `proglog backup verify` command. */
export function verifyCommand(): AnyCommand {
  const command = addClientOptions(defineCommand("verify", {
    summary:
      "check a backup file and list its contents, or check the archive; exit code 1 if it is damaged",
    examples: [
      "proglog backup verify monday.backup --json",
      "proglog backup verify --deep",
    ],
  })).argument(
    "[file]",
    "a file written by `proglog backup`; - is standard input (default: the cluster's archive)",
  ).option(
    "--deep",
    "also read every object of the archive and check its checksums",
    false,
  );
  // Checking a file needs no cluster, and must not depend on its settings.
  limitActiveOptions(
    command,
    (name) => command.args.length === 0 || name === "json",
  );
  return command.action(async (path, { json, deep }, cmd) => {
    if (path === undefined) {
      return await verifyArchive(readClientOptions(cmd), { deep });
    }
    const advice = "To check the cluster's archive, run the command without it";
    checkIsNoUrl(path, advice);
    checkIsNoDirectory(path, advice);
    using backup = await openBackup(path);
    const contents = await inspectBackup(backup.disk, backup.path);
    if (json) printJson(contentsToJson(contents));
    else for (const line of formatContents(contents)) printEscaped(line);
    for (const warning of describePartialTopics(contents.logs)) {
      printNotice(warning);
    }
  });
}

/** Throws `invalid_argument` with the advice if the path of a backup file is a URL. */
function checkIsNoUrl(path: string, advice: string): void {
  if (!isArchiveUrl(path)) return;
  throw new ProglogError(
    "invalid_argument",
    `Cannot use ${path} as a backup file: it is a URL, not a path. ${advice}`,
  );
}

/** Throws `invalid_argument` with the advice if the path of a backup file is a directory. */
export function checkIsNoDirectory(path: string, advice: string): void {
  if (path === STDIO_PATH || !isDirectory(path)) return;
  throw new ProglogError(
    "invalid_argument",
    `Cannot read the backup ${path}: it is a directory. ${advice}`,
  );
}

/** Reports whether a path is a directory. It is false if the path cannot be examined. */
function isDirectory(path: string): boolean {
  try {
    return statSync(path).isDirectory();
  } catch (error) {
    // Opening the file reports the same error with its remedy.
    if (getSystemCode(error) !== "") return false;
    throw error;
  }
}

function contentsToJson({ head, logs, sections, fileBytes }: BackupContents) {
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
    access: reportAccess(sections.access),
  };
}

/** Yields lines that describe the contents of a backup. */
export function* formatContents(contents: BackupContents) {
  const { head, logs, ledgers, sections } = contents;
  const createdAt = formatLocalSeconds(head.createdMs);
  yield `backup of ${createdAt}, as of entry ${head.index} of cluster ${head.clusterId}`;
  const rows = logs.map((log) => toRow(log, contents));
  yield* formatTable([
    ["TOPIC", "PARTITION", "OFFSETS", "RECORDS", "SIZE"],
    ...rows,
  ], {
    width: outputWidth(),
    optional: ["OFFSETS", "SIZE"],
  });
  yield `${
    formatCount(sections.cursors.size, "position")
  } of groups, cursors and queues`;
  if (ledgers.length > 0) {
    const bytes = ledgers.reduce((sum, log) => sum + log.recordBytes, 0);
    yield `${
      formatSize(bytes)
    } of idempotency keys, job IDs, results, schedules and waiting jobs`;
  }
  yield* describeMissingStores(sections);
  yield* formatAccess(reportAccess(sections.access));
}

function toRow(log: BackupLog, { sections }: BackupContents): string[] {
  const { name, firstOffset, nextOffset, committedCount: count, recordBytes } =
    log;
  const offsets = count === 0 ? "-" : `${firstOffset} .. ${nextOffset - 1}`;
  const { topic, partition = 0 } = sections.topics.findByLog(log.id) ?? {};
  const topicName = topic ? sections.logs.name(topic.logIds[0]!) : name;
  return [
    topicName ?? name,
    `${partition}`,
    offsets,
    `${count}`,
    formatSize(recordBytes),
  ];
}
