/**
 * `proglog copy`: copies the records of a log or a topic to another one, in the same
 * or another cluster. An interrupted copy resumes where it stopped. With --follow
 * it runs continuously as a mirror. The folder `kafka` copies from a Kafka cluster.
 */
import { formatWithheld } from "../../../core/cluster/logs/log_ends.ts";
import {
  type AnyCommand,
  Command,
  type CommandWith,
  type OptionsOf,
  optionSource,
  setOption,
} from "../../options/commander.ts";
import { formatEndpoint } from "../../../core/address.ts";
import { isProglogError, ProglogError } from "../../../core/errors.ts";
import { findClosestMatch } from "../../../core/text/closest_match.ts";
import { printWithheldNotice } from "../../shared/withheld.ts";
import { copyLog, type CopyOptions } from "./copy_log.ts";
import { copyMatching } from "./copy_matching.ts";
import { copyTopic } from "./copy_topic.ts";
import { readTargetFlags } from "../../shared/target_flags.ts";
import { topicOption, withTopicWarning } from "../../shared/topic_option.ts";
import type { ProglogClient } from "../../../net/client/mod.ts";
import { createClock, createScheduler } from "../../../net/os/clock.ts";
import { getEnv, onSignal } from "../../../net/os/process.ts";
import { createOutageReporter, retryAtStartup } from "../../shared/outages.ts";
import { withClient } from "../../shared/connection.ts";
import { checkCopyKeepsDenials } from "../../shared/copy_denials.ts";
import { warnOfIncompleteRestores } from "../../shared/incomplete_restores.ts";
import { parseStartPosition } from "../records/consume.ts";
import { useLocalAgent } from "../../shared/local_agent.ts";
import { applySettings, loadConfigFile } from "../../options/settings.ts";
import { SETTING_NAMES } from "../../options/setting_names.ts";
import { formatCount } from "../../shared/queue_table.ts";
import { type Parsed, parseHostPort } from "../../text/units.ts";
import {
  addClientOptions,
  type ClientCommand,
  type ClientOptions,
  commandLineOnly,
  defineCommand,
  listOption,
  readClientOptions,
  readReconnectTimeoutMs,
  valueOption,
} from "../../options/options.ts";
import { printEscaped, printJson, printNotice } from "../../terminal/output.ts";
import { Progress } from "../../terminal/progress.ts";

const NOTHING_COPIED: Report = {
  json: { copied: 0 },
  text: "Nothing was copied",
};

/** The options that apply to only one kind of source. */
const NATIVE_OPTIONS = ["topic", "offset"];
const KAFKA_OPTIONS = ["kafka-config", "include", "exclude", "dry-run"];
const INCLUDED_KINDS = ["acls", "quotas", "settings", "deletions"];

/** Creates the `proglog copy` command. */
export function copyCommand(): AnyCommand {
  return declareCopyCommand().action((_, cmd) => copy(cmd));
}

type CopyCommand = CommandWith<OptionsOf<typeof declareCopyCommand>>;

function declareCopyCommand() {
  const command = defineCommand("copy", {
    summary: "copy topics or a Kafka cluster; resumes where it stopped",
    examples: [
      "proglog copy --from orders --to orders-2026",
      "proglog copy --from prod/orders --to backup/orders --follow",
      "proglog copy --topic prod/orders --to backup/orders --follow",
      "proglog copy --from 10.0.0.7:8400/orders --to orders",
      "proglog copy --from 'prod/orders/*' --to 'backup/orders/*' --follow",
      "proglog copy --from kafka://kafka:9092 --dry-run",
      "proglog copy --from kafka://kafka:9092 --kafka-config client.properties --follow",
    ],
  });
  return addClientOptions(command)
    .option(
      "--from <source>",
      "source: TOPIC, CONTEXT/TOPIC or HOST:PORT/TOPIC, for a topic with one partition; one * selects all matching topics; or kafka://HOST:PORT[/TOPIC,...], where * matches any text",
    )
    .addOption(
      topicOption(
        "source topic, in place of --from and in the same forms, without *; copies all partitions",
        ["from"],
      ),
    )
    .option(
      "--to <target>",
      "target, in the same forms, created if missing; * stands for the text that it matched in --from; for Kafka, an optional CONTEXT or HOST:PORT",
    )
    .addOption(
      valueOption(
        "-o, --offset <position>",
        "where a new copy starts, as in `proglog consume`; with --topic, only earliest, latest or @TIME",
        parseStartPosition,
      ).default({ start: "earliest", offset: 0 }, "earliest"),
    )
    .option("-f, --follow", "keep copying new records until Ctrl-C", false)
    .option(
      "--kafka-config <path>",
      "for Kafka: client properties file with the settings for TLS and SASL",
    )
    .addOption(commandLineOnly(listOption(
      "--include <kind>",
      "for Kafka: also copy acls or quotas; after the verdict, still copy settings; or deletions, which also lets retention delete records that all readers have read",
      (value): Parsed<string> =>
        INCLUDED_KINDS.includes(value) ? { ok: true, value } : {
          ok: false,
          message: "expected acls, quotas, settings or deletions",
        },
    )))
    .addOption(commandLineOnly(listOption(
      "--exclude <pattern>",
      "for Kafka: leave out the topics that match; * matches any text",
      (value): Parsed<string> => ({ ok: true, value }),
    )))
    .option(
      "--dry-run",
      "for Kafka: show the sizes, the deletions and all that cannot be copied, without changing anything",
      false,
    );
}

async function copy(command: CopyCommand): Promise<void> {
  const from = readSource(command);
  const isKafka = /^kafka:\/\//i.test(from);
  for (const option of command.options) {
    const isForeign = (isKafka ? NATIVE_OPTIONS : KAFKA_OPTIONS)
      .includes(option.name());
    const source = command.getOptionValueSource(option.attributeName());
    if (!isForeign || source !== "cli") continue;
    const rule = isKafka ? "cannot be used with" : "needs";
    command.error(`${option.long} ${rule} --from kafka://HOST:PORT`);
  }
  if (isKafka) return await copyKafkaCluster(command, from);
  const { topic } = command.opts();
  const to = readTarget(command);
  const remoteLogs = [from, to].map((text) => parseRemoteLog(command, text));
  if (remoteLogs.includes(undefined)) await useLocalAgent(command, getEnv);
  const [source, target] = [
    remoteLogs[0] ?? { options: readClientOptions(command), log: from },
    remoteLogs[1] ?? { options: readClientOptions(command), log: to },
  ];
  const wildcardCounts = [source, target].map(({ log }) =>
    log.split("*").length - 1
  );
  const isPattern = Math.max(...wildcardCounts) > 0;
  if (isPattern && topic !== undefined) {
    command.error("--topic copies one topic: its name cannot contain *");
  }
  if (isPattern && wildcardCounts.some((count) => count !== 1)) {
    command.error(
      "to copy several topics, --from and --to must each contain exactly one *",
    );
  }
  [from, to].forEach((text, n) => {
    if (remoteLogs[n] === undefined) warnOfSimilarContext(command, text);
  });
  const stopController = new AbortController();
  const unlisten = onSignal(
    ["SIGINT", "SIGTERM"],
    () => stopController.abort(),
  );
  try {
    const report = await withClient(
      source.options,
      (sourceClient) =>
        withClient(target.options, (targetClient) => {
          return copyBetween(command, {
            source: { ...source, client: sourceClient },
            target: { ...target, client: targetClient },
            signal: stopController.signal,
          });
        }),
    );
    if (command.opts().json) printJson(report.json);
    else printEscaped(report.text);
  } finally {
    unlisten();
  }
}

async function copyKafkaCluster(
  command: CopyCommand,
  url: string,
): Promise<void> {
  const [, , brokers = "", ...path] = url.split("/");
  const addrs = brokers.split(",").filter(Boolean).map(parseHostPort)
    .map((addr) => addr.ok ? addr.value : command.error(addr.message));
  const { to, kafkaConfig: propertiesFile } = command.opts();
  const remote = to === undefined ? to : parseRemoteLog(command, `${to}/`);
  if (to === undefined) await useLocalAgent(command, getEnv);
  else if (remote?.log !== "") {
    command.error(
      `--to "${to}" is not a context or HOST:PORT; the topics of Kafka keep their names`,
    );
  }
  const { copyFromKafka } = await import("./kafka/copy_from_kafka.ts");
  const target = remote?.options ?? readClientOptions(command);
  const source = { addrs, propertiesFile, timeoutMs: target.timeoutMs };
  await copyFromKafka(
    { source, target },
    {
      ...command.opts(),
      selection: path.join("/") || "*",
      outageMsMax: readReconnectTimeoutMs(command),
      targetFlags: readTargetFlags(command, { to, addrs: target.addrs }),
    },
  );
}

function readTarget(command: CopyCommand): string {
  return command.opts().to ??
    command.error("required option '--to <target>' not specified");
}

/** Returns the value of --topic or --from, and checks the options that go with it. */
function readSource(command: CopyCommand): string {
  const { from, topic, offset: { start } } = command.opts();
  if (topic !== undefined && (start === "offset" || start === "tail")) {
    command.error(
      "with --topic, --offset must be earliest, latest or a time, because each partition has its own offsets",
    );
  }
  return topic ?? from ??
    command.error("--from or --topic is required: it names the source");
}

interface Report {
  readonly json: Readonly<Record<string, unknown>>;
  readonly text: string;
}

type ConnectedSide = ClusterLog & { readonly client: ProglogClient };

interface CopySides {
  readonly source: ConnectedSide;
  readonly target: ConnectedSide;
  readonly signal: AbortSignal;
}

/**
 * The options shared by the copies of a log, a pattern and a topic.
 */
type CommonOptions = Omit<CopyOptions, "source" | "target" | "onBegin">;

/** One run of the command. */
interface CopyRun extends CopySides {
  /** The source and the target as the user wrote them. */
  readonly names: { readonly from: string; readonly to: string };
  readonly options: CommonOptions;
  readonly tally: Tally;
}

/** The number of copied records, and its display. */
interface Tally {
  copiedCount: number;
  /** The number of source offsets that open transactions have withheld. */
  withheldCount: number;
  progress: Progress;
}

async function copyBetween(
  command: CopyCommand,
  sides: CopySides,
): Promise<Report> {
  const { source, target, signal } = sides;
  const { topic, follow } = command.opts();
  const outageOptions = {
    signal,
    onWait: createOutageReporter(),
    reconnectTimeoutMs: follow ? readReconnectTimeoutMs(command) : 0,
  };
  // Contact both clusters first. This obtains their IDs, and fails on a wrong
  // address, which --follow would otherwise retry forever.
  for (const { client } of [source, target]) {
    await retryAtStartup(client, () => client.servers(), outageOptions).catch(
      (error) => {
        if (client === source.client) suggestKafka(command, error);
        throw error;
      },
    );
    if (signal.aborted) return NOTHING_COPIED;
  }
  rejectSelfCopy(source, target);
  const [prefix = ""] = source.log.split("*");
  const isSameCluster = source.client.clusterId === target.client.clusterId;
  if (isSameCluster && prefix === source.log) {
    const names = { from: source.log, to: target.log };
    const check = () => checkCopyKeepsDenials(target.client, names);
    await retryAtStartup(target.client, check, outageOptions);
    if (signal.aborted) return NOTHING_COPIED;
  }
  await warnOfIncompleteRestores(
    source.client,
    prefix === source.log ? { name: source.log } : { prefix },
  );
  const tally = {
    copiedCount: 0,
    withheldCount: 0,
    progress: new Progress("records"),
  };
  const run = {
    ...sides,
    names: { from: readSource(command), to: readTarget(command) },
    options: createCommonOptions(command, signal, tally),
    tally,
  };
  try {
    const { json, text } = topic !== undefined
      ? await runTopicCopy(run)
      : source.log.includes("*")
      ? await runPatternCopy(run)
      : await runLogCopy(run);
    const addresses = target.options.addrs.join(", ");
    const { copiedCount: copied, withheldCount: withheld } = tally;
    const omission = withheld > 0 ? `; ${formatWithheld(withheld)}` : "";
    return {
      json: { copied, ...(withheld > 0 && { withheld }), ...json },
      text: `${text}${omission}; the target is ${target.log} at ${addresses}`,
    };
  } finally {
    tally.progress.stop();
  }
}

/** Prints a notice if the source's address has closed the connection, as a Kafka broker does. */
function suggestKafka(command: CopyCommand, error: unknown): void {
  const from = readSource(command);
  const isClosed = isProglogError(error) &&
    error.message.includes("closed the connection");
  if (!isClosed || !/^[^/]+:\d+\//.test(from)) return;
  printNotice(`if the source is a Kafka broker, use --from kafka://${from}`);
}

function createCommonOptions(
  command: CopyCommand,
  signal: AbortSignal,
  tally: Tally,
): CommonOptions {
  const { follow, timeout } = command.opts();
  return {
    start: readStart(command),
    follow,
    targetWaitMaxMs: follow ? readReconnectTimeoutMs(command) : timeout,
    failsOnOutage: readReconnectTimeoutMs(command) !== Infinity,
    signal,
    clock: createClock(),
    scheduler: createScheduler(),
    onWarning: printNotice,
    onRetry: createOutageReporter(),
    onWithheld: (source, count) => {
      tally.withheldCount += count;
      printWithheldNotice(source, count);
    },
    onCopied: (records, bytes) => {
      tally.copiedCount += records;
      tally.progress.add(records, bytes);
    },
  };
}

async function runTopicCopy(run: CopyRun): Promise<Report> {
  const { source, target, options, tally } = run;
  const results = await copyTopic({
    ...options,
    source: { client: source.client, topic: source.log },
    target: { client: target.client, topic: target.log },
  });
  const partitions = results.map(({ partition, next }) => (
    { partition, next_offset: next }
  ));
  const count = formatCount(partitions.length, "partition");
  const text = tally.copiedCount > 0
    ? `Copied ${tally.progress.summary} of ${count}`
    : `${formatNothingCopied(run)}, ${count}`;
  return { json: { partitions }, text };
}

async function runPatternCopy(run: CopyRun): Promise<Report> {
  const { source, target, options, tally } = run;
  const results = await copyMatching({ ...options, source, target });
  const logs = results.map(({ next, ...names }) => ({
    ...names,
    next_offset: next,
  }));
  const text = tally.copiedCount > 0
    ? `Copied ${tally.progress.summary} of ${logs.length} partitions`
    : `${formatNothingCopied(run)}, ${logs.length} partitions`;
  return { json: { logs }, text };
}

async function runLogCopy(run: CopyRun): Promise<Report> {
  const { source, target, names: { from, to }, options, tally } = run;
  const advice = {
    log: await isPartitionwise(run) ? undefined : source.log,
    command: `proglog copy --topic ${from} --to ${to}`,
    purpose: "to copy all of them from their starts",
  };
  const next = await withTopicWarning(source.client, advice, () =>
    copyLog({
      ...options,
      source: { ...source, clusterId: () => source.client.clusterId },
      target,
      onBegin: ({ next, end }) => {
        if (next > 0 && next < end) {
          printNotice(`copying ${from} to ${to} from offset ${next}`);
        }
        tally.progress.stop();
        const total = options.follow ? undefined : end - next;
        tally.progress = new Progress("records", total);
      },
    }));
  const text = tally.copiedCount > 0
    ? `Copied ${tally.progress.summary}, up to offset ${next - 1}`
    : formatNothingCopied(run);
  return { json: { next_offset: next }, text };
}

/** Reports whether a copy fills one partition of a topic from a start of its own. */
async function isPartitionwise({ target, options }: CopyRun): Promise<boolean> {
  if (!["offset", "earliest"].includes(options.start?.start ?? "")) {
    return false;
  }
  try {
    const { partitionCount } = await target.client.topics.describe(target.log);
    return partitionCount > 1;
  } catch (error) {
    if (!isProglogError(error)) throw error;
    return false;
  }
}

/** Describes a run that has copied no record. */
function formatNothingCopied(
  { names: { from, to }, tally, signal }: CopyRun,
): string {
  return tally.withheldCount > 0 || signal.aborted
    ? `Nothing was copied from ${from}`
    : `Nothing new: ${from} has no further records for ${to}`;
}

/** Returns the value of --offset, or undefined if it is not set. */
function readStart(command: CopyCommand): CopyOptions["start"] {
  const valueSource = optionSource(command, "offset");
  if (valueSource === "default") return undefined;
  if (valueSource !== "cli") {
    const origin = valueSource === "env"
      ? "PROGLOG_OFFSET"
      : "the config key offset";
    printNotice(`${origin} sets where a new copy begins`);
  }
  return command.opts().offset;
}

/** Warns if a local log name looks like a misspelled CONTEXT/LOG. */
function warnOfSimilarContext(command: CopyCommand, log: string): void {
  const [firstSegment = "", ...rest] = log.split("/");
  const contexts = loadConfigFile(command, getEnv)?.contexts.keys() ?? [];
  const similarContext = rest.length > 0
    ? findClosestMatch(firstSegment, contexts)
    : undefined;
  if (similarContext === undefined) return;
  const addrs = command.opts().addr.map(formatEndpoint).join(", ");
  printNotice(
    `"${firstSegment}" is not a context (did you mean "${similarContext}"?), so ${log} is a topic at ${addrs}`,
  );
}

function rejectSelfCopy(from: ConnectedSide, to: ConnectedSide): void {
  if (from.log !== to.log) return;
  if (from.client.clusterId !== to.client.clusterId) return;
  throw new ProglogError(
    "invalid_argument",
    `Cannot copy ${from.log}: the source and the target are the same topic`,
  );
}

/** One side of a copy: a log, and the options for connecting to its cluster. */
interface ClusterLog {
  readonly options: ClientOptions;
  readonly log: string;
}

/**
 * Parses a --from or --to value of the form CONTEXT/LOG or HOST:PORT/LOG.
 * Returns undefined for a plain log name, which refers to the cluster at
 * --addr.
 *
 * Log names may also contain "/", so the first segment counts as a context only
 * if the config file defines it.
 */
export function parseRemoteLog(
  command: ClientCommand,
  text: string,
): ClusterLog | undefined {
  const location = text.replace(/^https?:\/\//, "");
  const slash = location.indexOf("/");
  const [clusterName, logName] = [
    location.slice(0, Math.max(slash, 0)),
    location.slice(slash + 1),
  ];
  if (clusterName.includes(":")) {
    const addr = parseHostPort(clusterName);
    if (!addr.ok) command.error(addr.message);
    const addrs = [formatEndpoint(addr.value)];
    const { clusterId, ...options } = readClientOptions(command);
    // A cluster ID from the environment or the config file belongs to the
    // default cluster, not to this address.
    const isSetByFlag = optionSource(command, "clusterId") === "cli";
    return {
      options: {
        ...options,
        addrs,
        clusterId: isSetByFlag ? clusterId : undefined,
      },
      log: logName,
    };
  }
  const contexts = loadConfigFile(command, getEnv)?.contexts;
  return contexts?.has(clusterName)
    ? { options: readContextOptions(command, clusterName), log: logName }
    : undefined;
}

/**
 * Returns the client options of a context. Connection flags and environment
 * variables are ignored, because they describe the default cluster.
 */
function readContextOptions(
  command: ClientCommand,
  context: string,
): ClientOptions {
  const contextCommand = addClientOptions(new Command(command.name()));
  const { configFile, timeout } = command.opts();
  setOption(contextCommand, "context", { value: context, source: "cli" });
  setOption(contextCommand, "timeout", { value: timeout, source: "cli" });
  if (configFile !== undefined) {
    setOption(contextCommand, "configFile", {
      value: configFile,
      source: "cli",
    });
  }
  applySettings(contextCommand, {
    env: (name) =>
      name.endsWith("CONFIG_DIR") || name === "HOME" ? getEnv(name) : undefined,
    knownKeys: SETTING_NAMES,
  });
  return readClientOptions(contextCommand);
}
