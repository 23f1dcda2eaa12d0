/**
 * `proglog copy`: the records of a log into another one, here or in another
 * cluster. It goes on where it was, whatever ended it; with --follow it is a mirror.
 */
import {
  type AnyCommand,
  Command,
  type CommandWith,
  type OptionsOf,
  optionSource,
  setOption,
} from "./commander.ts";
import { formatEndpoint } from "../core/address.ts";
import { ProglogError } from "../core/errors.ts";
import { copyLog, type CopyPlace } from "../net/copy/copy_log.ts";
import type { ProglogClient } from "../net/client/mod.ts";
import { createClock, createScheduler } from "../net/os/clock.ts";
import { environment, onSignal } from "../net/os/process.ts";
import { withClient } from "./connection.ts";
import { parseFrom } from "./consume.ts";
import { useLocalAgent } from "./local_agent.ts";
import { copyMatching } from "./copy_matching.ts";
import { applySettings, configFileOf, optionNamesOf } from "./settings.ts";
import { parseHostPort } from "./units.ts";
import {
  addClientOptions,
  type ClientCommand,
  type ClientOptions,
  clientOptionsOf,
  rootOf,
  valueOption,
  verb,
} from "./options.ts";
import { printJson, printNames, printRemark } from "./output.ts";
import { Progress } from "./progress.ts";
import { recordsText } from "./units.ts";

export function copyCommand(): AnyCommand {
  return declareCopy().action((_, own) => copy(own));
}

type CopyCommand = CommandWith<OptionsOf<typeof declareCopy>>;

function declareCopy() {
  const command = verb("copy", {
    summary: "copy logs, also between clusters; continues where it stopped",
    examples: [
      "proglog copy --from orders --to orders-2026",
      "proglog copy --from prod/orders --to backup/orders --follow",
      "proglog copy --from 10.0.0.7:8400/orders --to orders",
      "proglog copy --from 'prod/orders/*' --to 'backup/orders/*' --follow",
    ],
  });
  return addClientOptions(command)
    .requiredOption(
      "--from <place>",
      "LOG, or CONTEXT/LOG of the config file, or HOST:PORT/LOG; with one * in it, all logs that match",
    )
    .requiredOption(
      "--to <place>",
      "the same, made where it does not exist; the * is what it was in --from",
    )
    .addOption(
      valueOption(
        "-o, --offset <where>",
        "where a new copy begins: as with `proglog consume`",
        parseFrom,
      ).default({ start: "earliest", offset: 0 }, "earliest"),
    )
    .option("-f, --follow", "continue with new records until Ctrl-C", false);
}

async function copy(command: CopyCommand): Promise<void> {
  const { from, to } = command.opts();
  const named = [from, to].map((text) => namedEndOf(command, text));
  if (named.includes(undefined)) await useLocalAgent(command, environment);
  const [source, target] = [
    named[0] ?? { options: clientOptionsOf(command), log: from },
    named[1] ?? { options: clientOptionsOf(command), log: to },
  ];
  const starCounts = [source, target].map(({ log }) =>
    log.split("*").length - 1
  );
  const isOfMany = Math.max(...starCounts) > 0;
  if (isOfMany && starCounts.some((count) => count !== 1)) {
    command.error("to copy many logs, --from and --to have one * each");
  }
  const stop = new AbortController();
  const unlisten = onSignal(["SIGINT", "SIGTERM"], () => stop.abort());
  try {
    const report = await withClient(
      source.options,
      (reader) =>
        withClient(target.options, (writer) => {
          const ends = {
            source: { ...source, client: reader },
            target: { ...target, client: writer },
            signal: stop.signal,
          };
          return isOfMany ? copyMany(command, ends) : copyOne(command, ends);
        }),
    );
    if (command.opts().json) printJson(report.json);
    else printNames(report.text);
  } finally {
    unlisten();
  }
}

interface Report {
  readonly json: unknown;
  readonly text: string;
}

type Connected = End & { readonly client: ProglogClient };

interface Ends {
  readonly source: Connected;
  readonly target: Connected;
  readonly signal: AbortSignal;
}

async function copyMany(command: CopyCommand, ends: Ends): Promise<Report> {
  const { source, target, signal } = ends;
  const { from, to, offset, follow } = command.opts();
  // Their first answers say which clusters they are.
  await source.client.servers();
  await target.client.servers();
  const progress = new Progress("records");
  let copied = 0;
  try {
    const logs = await copyMatching({
      source,
      target,
      start: offset,
      follow,
      signal,
      clock: createClock(),
      scheduler: createScheduler(),
      onCopied: (records, bytes) => {
        copied += records;
        progress.add(records, bytes);
      },
    });
    const json = {
      copied,
      logs: logs.map(({ next, ...names }) => ({ ...names, next_offset: next })),
    };
    const text = logs.length === 0
      ? `No log matches ${from}`
      : copied > 0
      ? `Copied ${progress.summary} of ${logs.length} logs`
      : `Nothing new: ${to} has all of ${from}, ${logs.length} logs`;
    return { json, text };
  } finally {
    progress.stop();
  }
}

async function copyOne(command: CopyCommand, ends: Ends): Promise<Report> {
  const { source, target, signal } = ends;
  const { from, to, offset, follow } = command.opts();
  await refuseItself(source, target);
  let progress = new Progress("records");
  let count = 0;
  try {
    const next = await copyLog({
      source: { ...source, clusterId: () => source.client.clusterId },
      target,
      start: offset,
      follow,
      signal,
      clock: createClock(),
      scheduler: createScheduler(),
      onBegin: (place) => {
        sayBegin(command, place);
        progress.stop();
        const left = place.end - place.next;
        progress = follow
          ? new Progress("records")
          : new Progress("records", left);
      },
      onCopied: (records, bytes) => {
        count += records;
        progress.add(records, bytes);
      },
    });
    return {
      json: { copied: count, next_offset: next },
      text: count > 0
        ? `Copied ${progress.summary}, up to offset ${next - 1}`
        : `Nothing new: ${to} has all of ${from}`,
    };
  } finally {
    progress.stop();
  }
}

function sayBegin(command: CopyCommand, place: CopyPlace): void {
  const { next, end, lostCount } = place;
  const { from, to } = command.opts();
  if (lostCount > 0) {
    printRemark(
      `retention deleted ${
        recordsText(lostCount)
      } of ${from} before they were copied`,
    );
  }
  if (next > 0 && next < end) {
    printRemark(`${to} gets ${from} from offset ${next} on`);
  }
}

async function refuseItself(from: Connected, to: Connected): Promise<void> {
  if (from.log !== to.log) return;
  await from.client.servers();
  await to.client.servers();
  if (from.client.clusterId !== to.client.clusterId) return;
  throw new ProglogError(
    "invalid_argument",
    `Cannot copy ${from.log}: --from and --to are the same log`,
  );
}

interface End {
  readonly options: ClientOptions;
  readonly log: string;
}

/**
 * Where a copy begins or ends, if its text names the cluster: CONTEXT/LOG or
 * HOST:PORT/LOG. Undefined for a LOG of the cluster that the options name.
 *
 * Names of logs have a "/" too: what is before the first is a context only if there is one.
 */
export function namedEndOf(
  command: ClientCommand,
  text: string,
): End | undefined {
  const place = text.replace(/^https?:\/\//, "");
  const at = place.indexOf("/");
  const [first, rest] = [place.slice(0, Math.max(at, 0)), place.slice(at + 1)];
  if (first.includes(":")) {
    const addr = parseHostPort(first);
    if (!addr.ok) command.error(addr.message);
    const addrs = [formatEndpoint(addr.value)];
    const { clusterId, ...options } = clientOptionsOf(command);
    // That of the settings is another cluster's: this one has an address of its own.
    const isMeant = optionSource(command, "clusterId") === "cli";
    return {
      options: {
        ...options,
        addrs,
        clusterId: isMeant ? clusterId : undefined,
      },
      log: rest,
    };
  }
  const contexts = configFileOf(command, environment)?.contexts;
  return contexts?.has(first)
    ? { options: inContext(command, first), log: rest }
    : undefined;
}

/** Neither the environment nor other options say anything of it: they name one cluster. */
function inContext(command: ClientCommand, context: string): ClientOptions {
  const end = addClientOptions(new Command(command.name()));
  const { configFile, timeout } = command.opts();
  setOption(end, "context", { value: context, source: "cli" });
  setOption(end, "timeout", { value: timeout, source: "cli" });
  if (configFile !== undefined) {
    setOption(end, "configFile", { value: configFile, source: "cli" });
  }
  applySettings(end, {
    env: (name) =>
      name.endsWith("CONFIG_DIR") || name === "HOME"
        ? environment(name)
        : undefined,
    knownKeys: optionNamesOf(rootOf(command)),
  });
  return clientOptionsOf(end);
}
