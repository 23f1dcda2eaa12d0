/** `proglog backup enable` and `proglog backup set`: configure the archive and erasure. */
import { parseStorageSettings } from "../../../core/cluster/storage/storage_settings.ts";
import { ProglogError } from "../../../core/errors.ts";
import type { StorageSettings } from "../../../net/client/mod.ts";
import { parseArchiveAddress } from "../../../net/store/address.ts";
import type { AnyCommand } from "../../options/commander.ts";
import {
  addClientOptions,
  type ClientOptions,
  commandLineOnly,
  defineCommand,
  readClientOptions,
  textOption,
  valueOption,
} from "../../options/options.ts";
import {
  type ClusterSnapshot,
  takeClusterSnapshot,
} from "../../shared/cluster_snapshot.ts";
import { withClient } from "../../shared/connection.ts";
import {
  addDryRunOption,
  addPlanOptions,
  confirmChange,
} from "../../shared/plan.ts";
import {
  printEscaped,
  printJson,
  printLine,
  printNotice,
  toPlainJson,
} from "../../terminal/output.ts";
import { parseDurationMs } from "../../text/units.ts";
import { withArchiveTimeout } from "./archive_timeout.ts";
import { formatSettings, requireClusterStorage } from "./storage_status.ts";
import {
  findWrongClocks,
  getReferenceTimeMs,
} from "../../shared/wrong_clocks.ts";

/** Creates the `proglog backup enable` command. */
export function enableCommand(): AnyCommand {
  const command = defineCommand("enable", {
    summary:
      "keep old records and a continuous backup in an archive; this cannot be undone",
    examples: [
      "proglog backup enable --archive s3://my-bucket/proglog --region eu-west-1",
      "proglog backup enable --archive s3://logs/prod --endpoint https://minio.example.net:9000",
      "proglog backup enable --archive file:///mnt/shared/proglog",
    ],
  });
  return addDryRunOption(addClientOptions(command))
    .addOption(
      textOption(
        "--archive <url>",
        "s3://BUCKET/PREFIX, or file:///PATH of a directory that all nodes share",
      ).makeOptionMandatory(),
    )
    .addOption(textOption(
      "--endpoint <url>",
      "URL of an S3-compatible server (default: Amazon S3)",
    ))
    .addOption(textOption(
      "--region <name>",
      "region of the bucket (default: AWS_REGION of each agent)",
    ))
    .action(async (_, cmd) => {
      const { archive: url, endpoint, region, dryRun } = cmd.opts();
      // Validate first, so that a URL with credentials is never sent.
      const address = parseArchiveAddress({ url, endpoint, region });
      const options = withArchiveTimeout(cmd, readClientOptions(cmd));
      const enabled = await withClient(
        options,
        (client) => client.storage.enable({ ...address, dryRun }),
      );
      if (options.json) return printJson({ ...enabled, done: !dryRun });
      const verb = dryRun ? "would be" : "is";
      const nodes = enabled.nodes.join(", ");
      printEscaped(`the archive ${verb} ${enabled.url}; checked on ${nodes}`);
      for (const warning of enabled.warnings) printNotice(warning);
    });
}

/** Creates the `proglog backup set` command. */
export function setCommand(): AnyCommand {
  const command = defineCommand("set", {
    summary: "change the storage settings of the cluster",
    examples: [
      "proglog backup set --erase-within 6h",
      "proglog backup set --backup-every 30s --archive-keep 7d",
    ],
  });
  return addPlanOptions(addClientOptions(command))
    .addOption(durationOption(
      "--backup-every <duration>",
      "interval at which new records are uploaded to the archive (initially 10s)",
    ))
    .addOption(durationOption(
      "--archive-keep <duration>",
      "how far back the archive can restore the cluster (initially 24h)",
    ))
    .addOption(durationOption(
      "--erase-within <duration>",
      "time within which deleted records leave all disks (initially 24h)",
    ))
    .action(async (_, cmd) => {
      const { backupEvery, archiveKeep, eraseWithin } = cmd.opts();
      if ((backupEvery ?? archiveKeep ?? eraseWithin) === undefined) {
        throw new ProglogError(
          "invalid_argument",
          "Nothing to change: pass --backup-every, --archive-keep or --erase-within",
        );
      }
      const options = readClientOptions(cmd);
      const changes = {
        backupIntervalMs: backupEvery,
        archiveKeepMs: archiveKeep,
        eraseWithinMs: eraseWithin,
      };
      if (cmd.opts().dryRun) {
        return await previewSettings(options, parseStorageSettings(changes));
      }
      await confirmChange(
        cmd,
        () => describeLostHistory(options, parseStorageSettings(changes)),
      );
      const settings = await withClient(
        options,
        (client) => client.storage.configure(changes),
      );
      if (options.json) printJson(toPlainJson(settings));
      else printLine(formatSettings(settings));
    });
}

function durationOption<Flags extends string>(
  flags: Flags,
  description: string,
) {
  return commandLineOnly(valueOption(flags, description, parseDurationMs));
}

/** A range of times to which the archive can no longer restore after a change. */
interface LostHistory {
  readonly fromMs: number;
  readonly toMs: number;
}

/** Prints the settings after a change, and the history that the archive would lose. */
async function previewSettings(
  options: ClientOptions,
  change: Partial<StorageSettings>,
): Promise<void> {
  const snapshot = await takeClusterSnapshot(options);
  const storage = requireClusterStorage(snapshot);
  const settings = { ...storage.settings, ...change };
  const lostHistory = findLostHistory(snapshot, change);
  if (options.json) {
    return printJson(toPlainJson({ ...settings, lostHistory, done: false }));
  }
  printLine(`would set ${formatSettings(settings)}`);
  const loss = describeLoss(snapshot, change);
  if (loss !== undefined) printLine(loss);
}

/** Returns the prompt for a change, or no lines if the archive loses no history. */
async function describeLostHistory(
  options: ClientOptions,
  change: Partial<StorageSettings>,
): Promise<string[]> {
  if (change.archiveKeepMs === undefined) return [];
  const loss = describeLoss(await takeClusterSnapshot(options), change);
  return loss === undefined ? [] : [loss, "Change --archive-keep?"];
}

/** Describes the history that the archive would lose by a change, if it may lose any. */
export function describeLoss(
  snapshot: ClusterSnapshot,
  change: Partial<StorageSettings>,
): string | undefined {
  const lostHistory = findLostHistory(snapshot, change);
  if (lostHistory !== undefined) return formatLostHistory(lostHistory);
  const { backup, settings } = requireClusterStorage(snapshot);
  const isUnknown = backup?.restorableFromMs === 0n &&
    findWrongClocks(snapshot.nodes, Date.now()).size > 0;
  const isShorter =
    (change.archiveKeepMs ?? Infinity) < Number(settings?.archiveKeepMs);
  return isUnknown && isShorter
    ? "may give up restores to earlier times, which are unknown while a clock is wrong"
    : undefined;
}

function findLostHistory(
  snapshot: ClusterSnapshot,
  { archiveKeepMs = Infinity }: Partial<StorageSettings>,
): LostHistory | undefined {
  const { backup } = requireClusterStorage(snapshot);
  const fromMs = Number(
    backup?.earlierPeriods[0]?.fromMs ?? backup?.restorableFromMs ?? 0,
  );
  const toMs = getReferenceTimeMs(snapshot.nodes, Date.now()) - archiveKeepMs;
  return fromMs > 0 && fromMs < toMs ? { fromMs, toMs } : undefined;
}

function formatLostHistory({ fromMs, toMs }: LostHistory): string {
  const [from, to] = [fromMs, toMs].map((timeMs) =>
    new Date(timeMs).toISOString()
  );
  return `would give up restores to the times from ${from} to ${to}`;
}
