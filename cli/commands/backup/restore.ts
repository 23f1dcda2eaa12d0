/**
 * `proglog restore FILE`: restores a backup into a new cluster, preserving
 * offsets and append times. With --log, it restores selected logs into any
 * running cluster.
 */
import type {
  AnyCommand,
  CommandWith,
  OptionsOf,
} from "../../options/commander.ts";
import { ProglogError } from "../../../core/errors.ts";
import { isLogName } from "../../../core/names.ts";
import {
  type BackupContents,
  type BackupLog,
  inspectBackup,
} from "./read_backup.ts";
import { checkTarget, restoreBackup } from "./restore_backup.ts";
import {
  checkTargetNames,
  getOffsetShift,
  restoreLogs,
} from "./restore_logs.ts";
import { type BackupInput, formatContents, openBackup } from "./backup.ts";
import { withClient } from "../../shared/connection.ts";
import {
  addClientOptions,
  type ClientOptions,
  commandLineOnly,
  defineCommand,
  listOption,
  readClientOptions,
} from "../../options/options.ts";
import {
  printEscaped,
  printJson,
  printLine,
  printNotice,
} from "../../terminal/output.ts";
import { Progress } from "../../terminal/progress.ts";
import type { Parsed } from "../../text/units.ts";
import { formatRecordCount } from "../../text/units.ts";

/** Creates the `proglog restore` command. */
export function restoreCommand(): AnyCommand {
  return declareRestoreCommand().action(restore);
}

type RestoreCommand = CommandWith<OptionsOf<typeof declareRestoreCommand>>;

function declareRestoreCommand() {
  const command = defineCommand("restore", {
    summary:
      "restore a backup into a new cluster, or selected logs into any cluster",
    examples: [
      "proglog restore monday.backup --addr new1:8400 --dry-run",
      "proglog restore monday.backup --addr new1:8400",
      "proglog restore monday.backup --log orders,payments=payments-monday",
    ],
  }).argument(
    "<file>",
    "a file written by `proglog backup`; - is standard input",
  );
  return addClientOptions(command)
    .addOption(
      commandLineOnly(
        listOption(
          "--log <name[=new-name]>",
          "restore only these logs, as new logs, into a running cluster",
          parseLogNameMapping,
        ),
      ),
    )
    .option(
      "--dry-run",
      "check the file and the cluster, without changing anything",
    );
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
  const options = readClientOptions(cmd);
  const { dryRun: isDryRun = false, log: names } = cmd.opts();
  using backup = await openBackup(file);
  const { disk, path } = backup;
  const contents = await inspectBackup(disk, path);
  const input = { disk, path, contents, isDryRun };
  if (names === undefined) await restoreAll(options, input);
  else await restoreSelected(options, input, names);
}

async function restoreAll(
  options: ClientOptions,
  { disk, path, contents, isDryRun }: RestoreInput,
): Promise<void> {
  const { head, logs } = contents;
  const recordCount = countRecords(logs);
  const lines = [...formatContents(contents)];
  await withClient(options, async (client) => {
    const targetState = await checkTarget(client, contents);
    if (targetState === "in_progress") {
      printNotice("resuming an earlier restore");
    }
    if (isDryRun) return;
    await withProgress(
      recordCount,
      (onRecords) => restoreBackup({ client, disk, path, contents, onRecords }),
    );
  });
  if (options.json) {
    const { backupId, index } = head;
    const counts = { logs: logs.length, records: recordCount };
    printJson({ restored: !isDryRun, backup_id: backupId, index, ...counts });
    return;
  }
  for (const line of lines) printEscaped(line);
  printLine(
    isDryRun
      ? "the backup can be restored; nothing was changed"
      : `restored ${
        formatRecordCount(recordCount)
      }: the cluster now accepts clients`,
  );
}

async function restoreSelected(
  options: ClientOptions,
  { disk, path, contents, isDryRun }: RestoreInput,
  names: readonly LogNameMapping[],
): Promise<void> {
  const selections = names.map(({ from, to }) => {
    const log = contents.logs.find(({ name }) => name === from);
    if (log === undefined) throw notInBackupError(from);
    return { log, name: to };
  });
  const recordCount = countRecords(selections.map(({ log }) => log));
  await withClient(options, async (client) => {
    await checkTargetNames({ client, contents }, selections);
    if (isDryRun) return;
    await withProgress(
      recordCount,
      (onRecords) =>
        restoreLogs({ client, disk, path, contents, selections, onRecords }),
    );
  });
  if (options.json) {
    const { backupId, index } = contents.head;
    const counts = { logs: selections.length, records: recordCount };
    printJson({ restored: !isDryRun, backup_id: backupId, index, ...counts });
    return;
  }
  for (const { log, name } of selections) {
    const shift = getOffsetShift(log);
    const count = countRecords([log]);
    const offsetNote = shift === 0
      ? ""
      : `; offset ${shift} in the backup becomes offset 0`;
    const outcome = isDryRun ? "can be restored" : "restored";
    printEscaped(
      `${name}: ${outcome}, ${formatRecordCount(count)}${offsetNote}`,
    );
  }
}

async function withProgress(
  recordCount: number,
  work: (onRecords: (count: number) => void) => Promise<void>,
): Promise<void> {
  const progress = new Progress("records", recordCount);
  try {
    await work((count) => progress.add(count));
  } catch (error) {
    printNotice(
      "the restore is incomplete: run the same command again to resume it",
    );
    throw error;
  } finally {
    progress.stop();
  }
}

function countRecords(logs: readonly BackupLog[]): number {
  return logs.reduce((sum, log) => sum + log.recordCount, 0);
}

/** The name of a log in the backup, and its new name. */
interface LogNameMapping {
  readonly from: string;
  readonly to: string;
}

/** Parses "NAME" or "NAME=NEW-NAME". Log names cannot contain "=". */
function parseLogNameMapping(text: string): Parsed<LogNameMapping> {
  const [from = "", to = from, ...extraParts] = text.split("=");
  const isValid = extraParts.length === 0 && isLogName(from) && isLogName(to);
  return isValid ? { ok: true, value: { from, to } } : {
    ok: false,
    message: `Invalid log name "${text}": use NAME or NAME=NEW-NAME`,
  };
}

function notInBackupError(name: string): ProglogError {
  return new ProglogError(
    "not_found",
    `Cannot restore log "${name}": it is not in the backup`,
    { details: { kind: "backup_log" } },
  );
}
