/**
 * `proglog backup restore FILE`: restores a backup into a new cluster, preserving
 * offsets and append times. With --topic, it restores selected topics of a file or an
 * archive into any running cluster. restore_archive.ts restores a whole archive.
 */
import { resolve } from "node:path";
import {
  addOptions,
  type AnyCommand,
  type CommandWith,
  Option,
  type OptionsOf,
} from "../../options/commander.ts";
import {
  PAUSE_ALL_LABEL,
  PAUSE_LABEL,
} from "../../../core/cluster/logs/retention_pause.ts";
import { isProglogError, ProglogError } from "../../../core/errors.ts";
import { isLogName, quoteName } from "../../../core/names.ts";
import type { ProglogClient } from "../../../net/client/mod.ts";
import {
  checkTables,
  findObstacles,
  formatObstacle,
  skipObstacles,
  unsupportedError,
} from "./check_selection.ts";
import {
  type BackupContents,
  type BackupLog,
  inspectBackup,
} from "./read_backup.ts";
import { checkTarget, hasOwnAccess, restoreBackup } from "./restore_backup.ts";
import {
  addJobs,
  addPartitions,
  checkTargetNames,
  createLabels,
  groupByTopic,
  type LogNameMapping,
  type LogSelection,
  previewResume,
  restoreLogs,
  type RestoreLogsOptions,
  type SelectionContext,
  toRestoredLog,
} from "./restore_logs.ts";
import { findLetterLogId } from "./ended_jobs.ts";
import {
  describeForeignLetters,
  predictForeignLetters,
} from "./foreign_letters.ts";
import { describeFormerOwners } from "./former_owners.ts";
import { describeLiveOriginals } from "./live_originals.ts";
import { planLedgers } from "./check_ledgers.ts";
import { isRestorable } from "./restore_queues.ts";
import { describeMissingStores } from "./stored_jobs.ts";
import {
  createReport,
  forecastBackup,
  formatRetention,
  type RetentionReport,
} from "./retention_report.ts";
import {
  type BackupInput,
  checkIsNoDirectory,
  formatContents,
  openBackup,
} from "./backup.ts";
import type { ArchiveSource } from "./restore_archive.ts";
import { isArchiveRestore } from "../../shared/archive_restore.ts";
import { measureClusterSkewMs } from "../../shared/cluster_time.ts";
import { checkTargetRelease } from "../../shared/target_release.ts";
import { withClient } from "../../shared/connection.ts";
import {
  addClientOptions,
  type ClientOptions,
  commandLineOnly,
  defineCommand,
  listOption,
  readClientOptions,
  valueOption,
} from "../../options/options.ts";
import { logListOption } from "../../shared/topic_option.ts";
import {
  readStoreSettings,
  storeOptions,
} from "../../options/store_options.ts";
import {
  printEscaped,
  printJson,
  printLine,
  printNotice,
} from "../../terminal/output.ts";
import { Progress } from "../../terminal/progress.ts";
import { parseTime } from "../../text/times.ts";
import type { Parsed } from "../../text/units.ts";
import {
  EARLIER_ACCESS_WARNING,
  reportAccess,
} from "../../shared/access_report.ts";
import { formatRecordCount, parseWholeNumber } from "../../text/units.ts";
import { avoidDeniedTrims } from "./untrimmed_restore.ts";
import { describeNamedQueue } from "../../shared/queue_names.ts";
import { checkDenials, checkPermissions } from "./check_permissions.ts";
import { describeReaders } from "./restore_readers.ts";
import { formatNames } from "../../text/names.ts";
import {
  describePartialTopics,
  describeTrimmedLogs,
} from "./partial_topics.ts";
import { timeOption } from "../../shared/time_options.ts";

const ARCHIVE_HEADING = "Options for an archive:";
const ACCESS_KEPT =
  "the cluster keeps its own access: the backup's users, grants and denials are not restored";

/** Creates the `proglog backup restore` command. */
export function restoreCommand(): AnyCommand {
  return declareRestoreCommand().action(restore);
}

type RestoreCommand = CommandWith<OptionsOf<typeof declareRestoreCommand>>;

function declareRestoreCommand() {
  const command = defineCommand("restore", {
    summary:
      "restore a cluster or single topics from a backup file or an archive",
    examples: [
      "proglog backup restore monday.backup --addr new1:8400 --dry-run",
      "proglog backup restore monday.backup --addr new1:8400",
      "proglog backup restore monday.backup --topic orders,payments=payments-monday",
      "proglog backup restore s3://my-bucket/proglog --topic payments",
      "proglog backup restore s3://my-bucket/proglog --data-dir /var/lib/proglog/data",
      "proglog backup restore s3://my-bucket/proglog --archive s3://drills/monday --data-dir drill",
      "proglog backup restore file:///mnt/shared/proglog --data-dir restored --to 2h",
    ],
  }).argument(
    "<file>",
    "a file written by `proglog backup` (- is standard input), or the URL of an archive",
  );
  const withArchive = addClientOptions(command)
    .addOption(
      commandLineOnly(
        listOption(
          "-t, --topic <name[=new-name]>",
          "restore only these topics, as new topics, into a running cluster",
          parseLogNameMapping,
        ),
      ),
    )
    .addOption(logListOption(parseLogNameMapping, "--log <name[=new-name]>"))
    .addOption(commandLineOnly(
      new Option(
        "--skip-unsupported",
        "with --topic, skip and name the topics that the cluster cannot hold",
      ),
    ))
    .option(
      "--dry-run",
      "check the file and the cluster, or list what an archive can restore, without changing anything",
    )
    .addOption(archiveOption(
      "--data-dir <dir>",
      "empty directory in which to create the first node of a new cluster",
      parseText,
    ))
    .addOption(commandLineOnly(
      timeOption(
        "--to <time>",
        "restore the state at this time, such as 2h (ago) or 2026-01-31T08:30:00Z (default: the latest; for a deleted --topic, right before the deletion)",
        parseTime,
      ).helpGroup(ARCHIVE_HEADING),
    ))
    .addOption(
      archiveOption(
        "--to-entry <index>",
        "restore the state at this entry, if a clock jump makes --to ambiguous",
        (text) =>
          parseWholeNumber(text, { min: 1, max: Number.MAX_SAFE_INTEGER }),
      ).conflicts("to"),
    )
    .addOption(archiveOption(
      "--archive <url>",
      "copy the packs to this archive, which the new cluster then uses; the source is only read",
      parseText,
    ))
    .addOption(archiveOption(
      "--archive-endpoint <url>",
      "URL of the S3-compatible server of --archive (default: that of --endpoint)",
      parseText,
    ))
    .addOption(archiveOption(
      "--archive-region <name>",
      "region of the bucket of --archive (default: that of --region)",
      parseText,
    ))
    .addOption(archiveOption(
      "--cluster <id>",
      "prefix of the cluster to restore, if the archive holds several; with --topic, the default is the connected cluster",
      parseText,
    ))
    .addOption(archiveOption(
      "--endpoint <url>",
      "URL of an S3-compatible server (default: Amazon S3)",
      parseText,
    ))
    .addOption(archiveOption(
      "--region <name>",
      "region of the bucket (default: AWS_REGION)",
      parseText,
    ))
    .addOption(commandLineOnly(new Option(
      "--allow-missing-packs",
      "restore even if packs are lost; reading their records then fails",
    ).helpGroup(ARCHIVE_HEADING)));
  const store = storeOptions();
  for (const option of store.options) option.helpGroup(ARCHIVE_HEADING);
  return addOptions(withArchive, store);
}

function archiveOption<Flags extends string, T>(
  flags: Flags,
  description: string,
  parse: (text: string) => Parsed<T>,
) {
  const option = valueOption(flags, description, parse);
  option.helpGroup(ARCHIVE_HEADING);
  return commandLineOnly(option);
}

function parseText(value: string): Parsed<string> {
  return value === ""
    ? { ok: false, message: "The value must not be empty" }
    : { ok: true, value };
}

interface RestoreInput extends Pick<BackupInput, "disk" | "path"> {
  readonly contents: BackupContents;
  readonly isDryRun: boolean;
}

async function restore(
  file: string,
  _: unknown,
  cmd: RestoreCommand,
): Promise<void> {
  const { dryRun: isDryRun = false, skipUnsupported = false } = cmd.opts();
  const names = cmd.opts().topic ?? cmd.opts().log;
  if (skipUnsupported && names === undefined) {
    cmd.error("--skip-unsupported requires --topic");
  }
  if (isArchiveRestore(cmd)) {
    return names === undefined
      ? await restoreUrl(file, cmd)
      : await restoreArchivedTopics(file, cmd, names);
  }
  const archiveFlag = cmd.options.find((option) =>
    option.helpGroupHeading === ARCHIVE_HEADING &&
    cmd.getOptionValueSource(option.attributeName()) === "cli"
  )?.long;
  if (archiveFlag !== undefined) {
    cmd.error(
      `${archiveFlag} applies only to an archive: use s3://BUCKET/PREFIX or file:///PATH`,
    );
  }
  const options = readClientOptions(cmd);
  checkIsNoDirectory(file, `If it is an archive, use file://${resolve(file)}`);
  using backup = await openBackup(file);
  const { disk, path } = backup;
  const contents = await inspectBackup(disk, path);
  const input = { disk, path, contents, isDryRun };
  if (names === undefined) await restoreAll(options, input);
  else await restoreSelected(options, input, { names, skipUnsupported });
}

/** Restores topics from an archive, by way of a temporary backup file. */
async function restoreArchivedTopics(
  url: string,
  cmd: RestoreCommand,
  names: readonly LogNameMapping[],
): Promise<void> {
  const { dryRun: isDryRun = false, skipUnsupported = false, ...flags } = cmd
    .opts();
  const { dataDir, archive, archiveEndpoint, archiveRegion } = flags;
  if ((dataDir ?? archive ?? archiveEndpoint ?? archiveRegion) !== undefined) {
    cmd.error(
      "--topic restores into a running cluster, so --data-dir and --archive do not apply",
    );
  }
  const options = readClientOptions(cmd);
  const source = readArchiveSource(url, cmd);
  const skewMs = await measureClusterSkewMs(options);
  const { extractTopics } = await import("./extract_topics.ts");
  using backup = await withClient(
    options,
    (client) => extractTopics({ ...source, client, names, skewMs }),
  );
  const { disk, path } = backup;
  const contents = await inspectBackup(disk, path);
  const input = { disk, path, contents, isDryRun };
  const requiresLedgers = !skipUnsupported;
  await restoreSelected(options, input, {
    names,
    skipUnsupported,
    requiresLedgers,
  });
}

function readArchiveSource(url: string, cmd: RestoreCommand): ArchiveSource {
  const options = cmd.opts();
  return {
    url,
    endpoint: options.endpoint,
    region: options.region,
    clusterId: options.cluster,
    toMs: options.to,
    toIndex: options.toEntry,
    allowMissingPacks: options.allowMissingPacks ?? false,
    settings: readStoreSettings(cmd, options),
  };
}

async function restoreUrl(url: string, cmd: RestoreCommand): Promise<void> {
  const { dataDir, dryRun, ...options } = cmd.opts();
  if (dataDir === undefined && !dryRun) {
    cmd.error(
      "Restoring from an archive requires --data-dir for a new cluster, or --topic for a running one",
    );
  }
  const { archive, archiveEndpoint, archiveRegion } = options;
  if (
    archive === undefined && (archiveEndpoint ?? archiveRegion) !== undefined
  ) {
    cmd.error("--archive-endpoint and --archive-region require --archive");
  }
  const isBucket = archive?.startsWith("s3:");
  const { restoreArchive } = await import("./restore_archive.ts");
  await restoreArchive({
    ...readArchiveSource(url, cmd),
    directory: dryRun ? undefined : dataDir,
    destination: archive === undefined ? undefined : {
      url: archive,
      endpoint: archiveEndpoint ?? (isBucket ? options.endpoint : undefined),
      region: archiveRegion ?? (isBucket ? options.region : undefined),
    },
    json: options.json,
  });
}

async function restoreAll(
  options: ClientOptions,
  input: RestoreInput,
): Promise<void> {
  const { disk, path, contents, isDryRun } = input;
  const { head, logs } = contents;
  const recordCount = countRecords(logs);
  const lines = [...formatContents(contents)];
  const report = reportAccess(contents.sections.access);
  const { retention, access } = await withClient(options, async (client) => {
    const targetState = await checkTarget(client, contents);
    if (targetState === "in_progress") {
      printNotice("resuming an earlier restore");
    }
    const access = report &&
      { ...report, restored: !await hasOwnAccess(client, contents) };
    if (!isDryRun) {
      await withProgress(
        [...logs, ...contents.ledgers].reduce(
          (sum, log) => sum + log.recordCount,
          0,
        ),
        (onRecords) =>
          restoreBackup({ client, disk, path, contents, onRecords }),
      ).catch((error) => {
        if (access?.restored) explainLockout(error);
        throw error;
      });
    }
    const status = await client.status();
    const nowMs = Date.now() + await measureClusterSkewMs(options);
    const risks = await forecastBackup(input, logs, { status, nowMs });
    const paused = isDryRun ? undefined : await listPaused(client);
    return {
      retention: createReport(risks, { isPausable: () => true, paused }),
      access,
    };
  });
  if (options.json) {
    const { backupId, index } = head;
    const counts = { logs: logs.length, records: recordCount };
    printJson({
      restored: !isDryRun,
      backup_id: backupId,
      index,
      ...counts,
      retention,
      access,
    });
    return;
  }
  for (const line of lines) printEscaped(line);
  if (access) printLine(access.restored ? EARLIER_ACCESS_WARNING : ACCESS_KEPT);
  for (const line of formatRetention(retention)) printEscaped(line);
  printLine(
    isDryRun
      ? "the backup can be restored; nothing was changed"
      : `restored ${
        formatRecordCount(recordCount)
      }: the cluster now accepts clients`,
  );
}

/** Prints advice if the restored access has rejected the client that restores it. */
function explainLockout(error: unknown): void {
  if (!isProglogError(error)) return;
  if (error.code !== "unauthenticated" && error.code !== "permission_denied") {
    return;
  }
  printNotice(
    "the backup's access now applies: resume as one of its administrators, or run `proglog access recover` first",
  );
}

/** Returns the names of the logs whose retention is paused. */
async function listPaused(client: ProglogClient): Promise<string[]> {
  const logs = await Array.fromAsync(client.logs.list());
  const isAllPaused = logs.some(({ labels }) => PAUSE_ALL_LABEL in labels);
  return logs.filter(({ labels }) => isAllPaused || PAUSE_LABEL in labels).map((
    { name },
  ) => name);
}

async function restoreSelected(
  options: ClientOptions,
  input: RestoreInput,
  { names, skipUnsupported, requiresLedgers = false }: {
    /** Whether to fail, instead of warning, if job IDs and schedules cannot be restored. */
    readonly requiresLedgers?: boolean;
    readonly names: readonly LogNameMapping[];
    readonly skipUnsupported: boolean;
  },
): Promise<void> {
  const { contents, isDryRun } = input;
  const namedLogs = names.map(({ from, to }) => {
    const log = contents.logs.find(({ name }) => name === from);
    if (log === undefined) throw notInBackupError(from);
    return { log, name: to };
  });
  const report = reportAccess(contents.sections.access);
  const { selections, skipped, retention, notices } = await withClient(
    options,
    async (client) => {
      const context = { ...input, client, status: await readStatus(client) };
      if (context.status !== undefined) checkTargetRelease(context.status);
      const requested = await avoidDeniedTrims(
        context,
        addPartitions(contents, namedLogs),
      );
      const skipped = findObstacles(context, requested);
      if (skipped.length > 0 && !skipUnsupported) {
        throw unsupportedError(
          skipped,
        );
      }
      const { selections, stored } = await addJobs(
        context,
        skipObstacles(contents, requested, skipped),
      );
      const { ledgers, notices } = await planLedgers(context, selections, {
        requiresLedgers,
      });
      const missing = await checkTargetNames(context, selections);
      checkTables(context, missing);
      await checkPermissions(context, selections, new Set(missing));
      await checkDenials(context, selections);
      const owners = await describeFormerOwners(context, selections);
      const originals = await describeLiveOriginals(
        client,
        contents,
        selections,
      );
      const retention = await runSelection({
        ...context,
        selections,
        stored,
        ledgers,
      });
      const letters = isDryRun
        ? await predictForeignLetters(client, contents, selections)
        : await describeForeignLetters(client, selections);
      const trimmed = await describeTrimmedLogs(client, selections);
      const lines = [notices, owners, originals, letters, trimmed]
        .flat();
      return { selections, skipped, notices: lines, retention };
    },
  );
  for (const selection of selections) printOmissions(contents, selection);
  const warnings = describePartialTopics(selections.map(({ log }) => log));
  for (const notice of [...notices, ...warnings]) printNotice(notice);
  if (options.json) {
    const { backupId, index } = contents.head;
    const counts = {
      logs: selections.length,
      records: countRecords(selections.map(({ log }) => log)),
    };
    printJson({
      restored: !isDryRun,
      backup_id: backupId,
      index,
      ...counts,
      skipped,
      retention,
      access: report && { ...report, restored: false },
    });
    return;
  }
  for (const [name, partitions] of groupByTopic(contents, selections)) {
    const count = countRecords(partitions.map(({ log }) => log));
    const outcome = isDryRun ? "can be restored" : "restored";
    printEscaped(
      `${name}: ${outcome}, ${formatRecordCount(count)}`,
    );
    printTopicNotices(contents, name, partitions.map(({ log }) => log));
  }
  if (report !== undefined) printLine(ACCESS_KEPT);
  for (const obstacle of skipped) {
    printEscaped(
      `${isDryRun ? "would skip" : "skipped"} ${formatObstacle(obstacle)}`,
    );
  }
  for (const line of formatRetention(retention)) printEscaped(line);
}

/** Says if the records of a restored topic had been deleted, and names its readers. */
function printTopicNotices(
  { sections }: BackupContents,
  name: string,
  logs: readonly BackupLog[],
): void {
  const wasTrimmed = logs.some(({ firstOffset }) => firstOffset > 0);
  if (wasTrimmed && countRecords(logs) === 0) {
    printNotice(
      `${name}: a trim or retention had already deleted its records. An earlier state may have them: use an older file, or --to with an archive`,
    );
  }
  const readers = describeReaders(sections, logs, name);
  if (readers.length === 0) return;
  printNotice(
    `${name} has the positions of ${
      formatNames(readers, readers.length)
    }, which count toward their lag. A reader repeats what it had processed but not committed`,
  );
}

/** Prints a notice if a log has state that only the restore of a whole cluster brings back. */
function printOmissions(
  contents: BackupContents,
  selection: LogSelection,
): void {
  const { sections } = contents;
  const { log } = selection;
  for (const line of describeMissingStores(sections, log.id)) printNotice(line);
  for (const line of describeDeadJobs(contents, selection)) printNotice(line);
}

/** Yields a line for each queue whose dead jobs cannot be restored as they were. */
function* describeDeadJobs(
  contents: BackupContents,
  { log, ended }: LogSelection,
): Generator<string> {
  const range = { fromOffset: log.firstOffset, endOffset: Infinity };
  for (const [queue, jobs] of ended ?? []) {
    const title = describeNamedQueue({ log: log.name, queue: queue.name });
    const dead = jobs.filter(({ state }) => state === "dead");
    const lacksLetters = findLetterLogId(contents, queue) === undefined;
    if (dead.length > 0 && lacksLetters) {
      yield `${title}: the backup lacks the topic of its dead jobs, so discarded jobs are restored as dead`;
    }
    const count = dead.filter((job) => !isRestorable(job, queue, range)).length;
    if (count === 0) continue;
    const remedy = lacksLetters
      ? "only a state from before the deletion of that topic has them"
      : "their copies are in the backup's topic of dead jobs";
    yield `${title}: --topic omits ${count} of its dead jobs; ${remedy}`;
  }
}

/** Returns the status of the target, unless the caller lacks the permission to read it. */
function readStatus(
  client: ProglogClient,
): Promise<SelectionContext["status"]> {
  return client.status().catch((error) => {
    if (!isProglogError(error, "permission_denied")) throw error;
    printNotice(
      "the version and the limits of the cluster are not checked: that needs the permission admin",
    );
    return undefined;
  });
}

/** Restores a checked selection unless this is a dry run, and reports on its retention. */
async function runSelection(
  options: RestoreInput & Omit<RestoreLogsOptions, "onRecords">,
): Promise<RetentionReport> {
  const { selections, status, isDryRun } = options;
  if (isDryRun) await previewResume(options, selections);
  const unlisted = new Set<string>();
  const onUnlistedGroup = (id: string): void => void unlisted.add(id);
  const paused = isDryRun ? undefined : await withProgress(
    countRecords(selections.map(({ log }) => log)),
    (onRecords) => restoreLogs({ ...options, onRecords, onUnlistedGroup }),
  );
  if (unlisted.size > 0) {
    const names = formatNames([...unlisted].map(quoteName), unlisted.size);
    printNotice(
      `these groups resume at their positions, but without the metadata of their commits, and one that this cluster lacks is not listed until it commits: ${names}. You own the positions of such a group, so other users need a grant for them. Storing a group's offsets needs a grant on the group and admin on the topic`,
    );
  }
  const pausable = new Set(
    selections.filter((selection) =>
      PAUSE_LABEL in createLabels(options, selection)
    ).map(({ name }) => name),
  );
  const risks = await forecastBackup(
    options,
    selections.map(toRestoredLog),
    // `toRestoredLog` dates the records by the local clock too.
    { status, nowMs: Date.now() },
  );
  return createReport(risks, {
    isPausable: (log) => pausable.has(log),
    paused,
  });
}

async function withProgress<T>(
  recordCount: number,
  work: (onRecords: (count: number) => void) => Promise<T>,
): Promise<T> {
  const progress = new Progress("records", recordCount);
  try {
    return await work((count) => progress.add(count));
  } catch (error) {
    const canResume = !isProglogError(error) ||
      (error.details.kind !== "restore_disturbed" &&
        error.details.kind !== "restore_concurrent");
    if (canResume) {
      printNotice(
        "this run did not complete the restore: run the same command again to resume it",
      );
    }
    throw error;
  } finally {
    progress.stop();
  }
}

function countRecords(logs: readonly BackupLog[]): number {
  return logs.reduce((sum, log) => sum + log.committedCount, 0);
}

/** Parses "NAME" or "NAME=NEW-NAME". Log names cannot contain "=". */
function parseLogNameMapping(text: string): Parsed<LogNameMapping> {
  const [from = "", to = from, ...extraParts] = text.split("=");
  const isValid = extraParts.length === 0 && isLogName(from) && isLogName(to);
  return isValid ? { ok: true, value: { from, to } } : {
    ok: false,
    message: `Invalid topic name "${text}": use NAME or NAME=NEW-NAME`,
  };
}

function notInBackupError(name: string): ProglogError {
  return new ProglogError(
    "not_found",
    `Cannot restore topic "${name}": it is not in the backup`,
    { details: { kind: "backup_log" } },
  );
}
