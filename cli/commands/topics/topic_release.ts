/** `proglog topics release`: resumes the retention that a restore has paused. */
import {
  awaitsRelease,
  isBeingRestored,
  PAUSE_ALL_LABEL,
  PAUSE_LABEL,
} from "../../../core/cluster/logs/retention_pause.ts";
import { ProglogError } from "../../../core/errors.ts";
import { DEFAULT_LOG } from "../../../core/names.ts";
import { forEachConcurrently } from "../../../core/timing/concurrency.ts";
import type {
  AlteredLog,
  LogInfo,
  Plan,
  ProglogClient,
} from "../../../net/client/mod.ts";
import { type AnyCommand, Option } from "../../options/commander.ts";
import {
  addClientOptions,
  commandLineOnly,
  defineCommand,
  readClientOptions,
} from "../../options/options.ts";
import {
  readClusterTimeMs,
  warnOfWrongCounts,
} from "../../shared/cluster_time.ts";
import { prefixOption } from "../../shared/topic_option.ts";
import { addPlanOptions, localPlan, runPlan } from "../../shared/plan.ts";
import { formatNames } from "../../text/names.ts";
import { formatRecordCount } from "../../text/units.ts";
import { ignoreDenial, listUncommittedGroups } from "../copy/kafka/readers.ts";
import { toPartition } from "../../shared/partitions.ts";
import { describePartition } from "../../../core/text/vocabulary.ts";
import type { Execution } from "../../shared/execution.ts";

/** Maximum number of requests in flight. */
const REQUESTS_IN_FLIGHT_MAX = 16;
/** Maximum number of logs, and of cursors, that a plan lists. */
const LISTED_MAX = 100;

/** Creates the `proglog topics release` command. */
export function releaseCommand(): AnyCommand {
  const command = defineCommand("release", {
    summary:
      "resume the retention that a restore or copy has paused, which deletes records",
    examples: [
      "proglog topics release --all --dry-run",
      "proglog topics release orders/eu",
    ],
  }).argument("[topic...]", "names of the topics")
    .addOption(prefixOption())
    .addOption(
      commandLineOnly(new Option("--all", "release all paused topics")),
    );
  return addPlanOptions(addClientOptions(command)).action(
    async (names, { all, prefix }, cmd) => {
      if (
        [all, prefix, names[0]].filter((it) => it !== undefined).length !== 1
      ) {
        cmd.error("specify either the names of topics, --prefix or --all");
      }
      const options = readClientOptions(cmd);
      const nowMs = await readClusterTimeMs(options);
      await warnOfWrongCounts(options);
      await runPlan(
        cmd,
        (client, execution) =>
          release(client, { names, prefix, nowMs }, execution),
        (plan) => plan.logs.length > 0,
      );
    },
  );
}

/** The logs to release: those of the named topics, or else all that have the prefix. */
interface Selection {
  readonly names: readonly string[];
  readonly prefix: string | undefined;
  /** The time of the cluster, which decides whether a copy is abandoned. */
  readonly nowMs: number;
}

/** Releases the selected logs, and returns the combined plan. */
async function release(
  client: ProglogClient,
  selection: Selection,
  { mode, step }: Execution,
): Promise<Plan & { readonly logs: readonly string[] }> {
  const { logs } = client;
  const all = await Array.fromAsync(logs.list());
  const changes = selectChanges(all, selection);
  const byName = new Map(all.map((log) => [log.name, log]));
  const plans: (Plan & { readonly log: string })[] = [];
  await forEachConcurrently(changes, REQUESTS_IN_FLIGHT_MAX, async (change) => {
    const { name, label } = change;
    const labels = { [label]: "" };
    const { plan } = await step<AlteredLog>(
      `the label ${label} of ${name}`,
      (mode) => logs.alter(name, { labels }, mode),
    );
    const isLog = label === PAUSE_LABEL;
    const readers = isLog && plan.records > 0
      ? await describeUncommitted(client, byName.get(name)!)
      : [];
    const remarks = [
      ...describeRestore(byName.get(name)!),
      ...plan.remarks,
      ...readers,
    ];
    plans.push({ ...plan, remarks, log: isLog ? name : "*" });
  });
  plans.sort((a, b) => b.records - a.records || (a.log < b.log ? -1 : 1));
  const sum = (field: "records" | "bytes" | "cursorCount"): number =>
    plans.reduce((total, plan) => total + plan[field], 0);
  const describe = (log: string): string => {
    const info = byName.get(log);
    return info ? describePartition(toPartition(info)) : "all topics";
  };
  const remarks = plans.slice(0, LISTED_MAX).map(({ log, records, remarks }) =>
    `${describe(log)}: ${
      [...records > 0 ? [formatRecordCount(records)] : [], ...remarks].join(
        "; ",
      )
    }`
  );
  if (plans.length > LISTED_MAX) {
    remarks.push(`and ${plans.length - LISTED_MAX} more partitions`);
  }
  remarks.push(...describeOmitted(all, selection, changes));
  const count = plans.some(({ log }) => log === "*") ? "all" : plans.length;
  const change = `release ${count} paused partition${count === 1 ? "" : "s"}`;
  return {
    ...localPlan(change, mode, remarks),
    records: sum("records"),
    bytes: sum("bytes"),
    cursors: plans.flatMap(({ cursors }) => cursors).slice(0, LISTED_MAX),
    cursorCount: sum("cursorCount"),
    logs: plans.map(({ log }) => log),
  };
}

/** Returns a warning if the release ends an incomplete restore. */
function describeRestore({ labels }: LogInfo): string[] {
  if (!isBeingRestored({ labels: new Map(Object.entries(labels)) })) return [];
  return [
    "WARNING: its restore is incomplete, and cannot resume once clients write to it, so records and positions stay missing. Repeat `proglog backup restore` instead",
  ];
}

/** Returns a remark on the groups that use a log's topic, but that no cursor shows as its readers. */
async function describeUncommitted(
  client: ProglogClient,
  log: LogInfo,
): Promise<string[]> {
  const partition = { topic: log.topic ?? log.name, log };
  const groups =
    await listUncommittedGroups(client, partition).catch(ignoreDenial) ?? [];
  if (groups.length === 0) return [];
  const names = formatNames(groups.map(({ name }) => name), groups.length);
  return [
    `these groups have no offset there, and may not have read them: ${names}`,
  ];
}

/** Returns a remark if --all or --prefix leaves out paused logs. */
function describeOmitted(
  logs: readonly LogInfo[],
  { names, prefix = "" }: Selection,
  changes: readonly { readonly name: string }[],
): string[] {
  if (names.length > 0) return [];
  const released = new Set(changes.map(({ name }) => name));
  const omitted = logs.filter(({ name, labels }) =>
    PAUSE_LABEL in labels && name.startsWith(prefix) && !released.has(name)
  ).map(({ name }) => name);
  if (omitted.length === 0) return [];
  const list = formatNames(omitted.slice(0, LISTED_MAX), omitted.length);
  return [
    `retention stays paused in ${list}, where a copy or a restore has not finished; release those by name`,
  ];
}

/** Returns the labels to remove. Throws if a named log is missing or cannot be released alone. */
function selectChanges(
  logs: readonly LogInfo[],
  { names, prefix, nowMs }: Selection,
): { readonly name: string; readonly label: string }[] {
  const isAllPaused = logs.some(({ name, labels }) =>
    name === DEFAULT_LOG && PAUSE_ALL_LABEL in labels
  );
  for (const name of names) {
    const action = `Cannot release topic "${name}"`;
    if (!logs.some((log) => log.name === name)) {
      throw new ProglogError("not_found", `${action}: it does not exist`);
    }
  }
  if (isAllPaused && (names[0] ?? prefix) !== undefined) {
    throw new ProglogError(
      "invalid_argument",
      `Cannot release "${
        names[0] ?? prefix
      }": the retention of all topics is paused; use --all`,
    );
  }
  const changes = logs.filter((log) => {
    const labels = new Map(Object.entries(log.labels));
    if (!log.name.startsWith(prefix ?? "")) return false;
    if (names.length === 0) {
      return awaitsRelease({ ...log, labels }, nowMs);
    }
    return labels.has(PAUSE_LABEL) &&
      (names.includes(log.name) || names.includes(log.topic ?? log.name));
  }).map(({ name }) => ({ name, label: PAUSE_LABEL }));
  return isAllPaused
    ? [{ name: DEFAULT_LOG, label: PAUSE_ALL_LABEL }, ...changes]
    : changes;
}
