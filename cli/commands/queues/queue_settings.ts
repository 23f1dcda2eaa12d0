/** `proglog queues set`, and the options for a queue's settings that it shares with `work`. */
import { isProglogError } from "../../../core/errors.ts";
import type { ProglogClient } from "../../../net/client/mod.ts";
import { QUEUE_NAME_DEFAULT } from "../../../core/text/vocabulary.ts";
import {
  addOptions,
  type AnyCommand,
  Command,
  type OptionsOf,
} from "../../options/commander.ts";
import {
  addClientOptions,
  commandLineOnly,
  defineCommand,
  readClientOptions,
  valueOption,
} from "../../options/options.ts";
import { withClient } from "../../shared/connection.ts";
import { printEscaped, printJson, printNotice } from "../../terminal/output.ts";
import {
  type Parsed,
  parseDurationMs,
  parseWholeNumber,
} from "../../text/units.ts";
import { resolveQueues } from "./queue_selection.ts";
import { describeTopicQueue } from "../../shared/queue_names.ts";

const OPTIONS_PREVAIL =
  "if an application sets these options too, change them there: otherwise its next start undoes this change, or is denied";

/** Declares the options for the order and the retries of a queue's jobs. */
export function settingOptions() {
  return new Command()
    .option(
      "--by-key",
      "run jobs with the same record key one at a time (default: the queue's setting; off for a new queue)",
    )
    .addOption(
      valueOption(
        "--max-attempts <n>",
        "attempts before a job is dead (default: the queue's setting; 5 for a new queue)",
        (text) => parseWholeNumber(text, { min: 1, max: 1_000_000 }),
      ),
    )
    .addOption(
      valueOption(
        "--retry-after <duration>",
        "delay before the second attempt, doubled for each further one up to 1h (default: the queue's setting; 1s for a new queue)",
        parseDurationMs,
      ),
    );
}

/** Converts the values of `settingOptions` to the options of the client. */
export function toSettings(
  { byKey, maxAttempts, retryAfter }:
    & Omit<OptionsOf<typeof settingOptions>, "byKey">
    & { readonly byKey?: boolean },
) {
  return {
    ...(byKey !== undefined && { byKey }),
    ...(maxAttempts !== undefined && { attemptsMax: maxAttempts }),
    ...(retryAfter !== undefined && { retryMs: retryAfter }),
  };
}

/** Creates the `queues set` command. */
export function setCommand(): AnyCommand {
  const command = defineCommand("set", {
    summary: "create a queue, or change its settings and limits",
    examples: ["proglog queues set mail --rate 100/1m --max-running 5"],
  }).argument(
    "<topic>",
    "the topic of the queue; it is created if it is missing",
  );
  const settings = settingOptions()
    .option("--no-by-key", "stop ordering jobs by their record key")
    .addOption(valueOption(
      "--rate <n/duration>",
      "maximum number of attempts that all workers start in a period, such as 10/s or 100/5m; 0 for no limit",
      parseRate,
    ))
    .addOption(valueOption(
      "--max-running <n>",
      "maximum number of jobs that all workers run at a time; 0 for no limit",
      parseLimit,
    ))
    .addOption(valueOption(
      "--result-ttl <duration>",
      "time for which the result of a job is kept, up to 30d; 0 restores the default of 24h",
      parseDurationMs,
    ));
  // The configuration of a worker must not change a queue as a side effect.
  settings.options.forEach(commandLineOnly);
  return addOptions(addClientOptions(command), settings)
    .option(
      "--queue <name>",
      `the queue (default: the topic's only queue, or "workers" if it has none)`,
    )
    .action(async (topic, values, cmd) => {
      const options = readClientOptions(cmd);
      const { rate, maxRunning, resultTtl } = values;
      await withClient(options, async (client) => {
        const queue = values.queue ?? await findDefaultQueue(client, topic);
        const isKnown = !options.json &&
          await hasQueue(client, { topic, queue });
        const isNewTopic = await isTopicMissing(client, topic);
        const { partitions } = await client.queues.open({
          topic,
          queue,
          ...toSettings(values),
          ...rate,
          runningMax: maxRunning,
          resultTtlMs: resultTtl,
        });
        if (isNewTopic) printNotice(`created topic ${topic}`);
        if (options.json) return printJson({ topic, queue, partitions });
        const extent = partitions > 1 ? ` (${partitions} partitions)` : "";
        printEscaped(`set ${describeTopicQueue(topic, queue)}${extent}`);
        if (isKnown) printNotice(OPTIONS_PREVAIL);
      });
    });
}

async function findDefaultQueue(
  client: ProglogClient,
  name: string,
): Promise<string> {
  try {
    const [info] = await resolveQueues(client, {
      kind: "topic",
      name,
      offsets: [],
      ids: [],
    });
    return info!.queue;
  } catch (error) {
    if (isProglogError(error, "not_found")) return QUEUE_NAME_DEFAULT;
    throw error;
  }
}

/** Reports whether a topic is missing, as far as the caller may know. */
async function isTopicMissing(
  { logs }: ProglogClient,
  topic: string,
): Promise<boolean> {
  try {
    await logs.describe(topic);
    return false;
  } catch (error) {
    if (isProglogError(error, "permission_denied")) return false;
    if (isProglogError(error, "not_found")) return true;
    throw error;
  }
}

/** Reports whether a queue exists, as far as the caller may know. */
async function hasQueue(
  client: ProglogClient,
  { topic, queue }: { readonly topic: string; readonly queue: string },
): Promise<boolean> {
  const selection = {
    kind: "topic",
    name: topic,
    queue,
    offsets: [],
    ids: [],
  } as const;
  try {
    const queues = await resolveQueues(client, selection);
    return queues.some((info) => info.queue === queue);
  } catch (error) {
    const isUnknown = isProglogError(error, "not_found") ||
      isProglogError(error, "permission_denied");
    if (isUnknown) return false;
    throw error;
  }
}

function parseLimit(text: string): Parsed<number> {
  return parseWholeNumber(text, { min: 0, max: 2 ** 32 - 1 });
}

/** Parses a rate such as "10/s" or "100/5m". The default period is a second. */
function parseRate(
  text: string,
): Parsed<{ rateMax: number; rateWindowMs: number }> {
  const [count = "", period = "s"] = text.split(/\/(.*)/);
  const limit = parseLimit(count);
  const window = parseDurationMs(/^\d/.test(period) ? period : `1${period}`);
  return limit.ok && window.ok && window.value > 0
    ? { ok: true, value: { rateMax: limit.value, rateWindowMs: window.value } }
    : {
      ok: false,
      message: `Invalid rate "${text}": use a form such as 10/s or 100/5m`,
    };
}
