/**
 * `proglog trim`: deletes the oldest records of a log or a topic. The leader
 * advances the start offset for all nodes. For a log, each server then reports how
 * much disk space it freed.
 */
import type { AnyCommand } from "../../options/commander.ts";
import { RESULTS_REMAIN_REMARK } from "../../../core/cluster/retention/plan.ts";
import {
  type ErrorCode,
  isProglogError,
  ProglogError,
} from "../../../core/errors.ts";
import type {
  LogInfo,
  Plan,
  ProglogClient,
  TopicErasureOptions,
  TopicTrimOptions,
  TrimOptions,
  TrimResult,
} from "../../../net/client/mod.ts";
import { withClient } from "../../shared/connection.ts";
import {
  addClientOptions,
  type ClientOptions,
  defineCommand,
  readClientOptions,
} from "../../options/options.ts";
import {
  logOption,
  topicOption,
  unlessPartition,
  withTopicWarning,
} from "../../shared/topic_option.ts";
import { printJson, printLine, printNotice } from "../../terminal/output.ts";
import {
  addPlanOptions,
  confirmPlan,
  confirmPlans,
  omitRemark,
  type PlanCommand,
  printPlan,
} from "../../shared/plan.ts";
import { printWithheldNotice } from "../../shared/withheld.ts";
import { futureTimeError, parseTime } from "../../text/times.ts";
import { type Parsed, parseWholeNumber } from "../../text/units.ts";
import { isReplaced } from "../../options/former_commands.ts";
import { cutoffOption } from "../../shared/time_options.ts";
import type { Execution } from "../../shared/execution.ts";

/** The result from one server, with the field names of the JSON output. */
interface ServerTrimResult {
  readonly id: string;
  readonly rpc_addr: string;
  readonly lowest_offset: number;
  readonly removed_bytes: number;
}

/** Creates the `proglog trim` command. */
export function trimCommand(): AnyCommand {
  const command = defineCommand("trim", {
    summary: "empty a log or a topic, or delete its oldest records",
    examples: ["proglog trim --before 7d --topic orders --dry-run"],
  });
  return addPlanOptions(addClientOptions(command))
    .addOption(beforeOption())
    .addOption(logOption().default("default"))
    .addOption(
      topicOption("topic to trim: all partitions, before a time or latest"),
    )
    .action(async ({ log, topic, before }, cmd) => {
      if (topic === undefined) {
        await trimLog(cmd, log, before);
        return;
      }
      if (before !== "latest" && !(before instanceof Date)) {
        return cmd.error(
          `--topic requires a time in --before, or latest, because each partition has its own offsets; to trim partition N before an offset, use \`proglog topics trim ${topic} --partition N\``,
        );
      }
      const options = { topic, before } as const;
      const execution = await confirmPlan(
        cmd,
        (client, previews) => requestTopicTrim(client, previews, options),
      );
      await withClient(
        readClientOptions(cmd),
        (client) => trimTopic(client, cmd, execution, options),
      );
    });
}

/** Creates the mandatory option --before. */
export function beforeOption() {
  return cutoffOption(
    "--before <position>",
    "new start: latest (deletes all records and keeps the settings), a local time such as 7d (ago), 08:30, 2026-01-31 or ISO 8601, or an offset in one partition",
    // Either clock may be the wrong one, and the earlier time deletes less.
    (text, nowMs) => parseBefore(text, Math.min(nowMs, Date.now())),
  ).makeOptionMandatory();
}

/**
 * Confirms the trim of one log, applies it, and prints the result from each server.
 * `planErasure` previews the erasure of results that the caller runs afterwards, so that
 * one prompt covers both. Resolves to the execution for that erasure.
 */
export async function trimLog(
  command: PlanCommand,
  log: string,
  before: TrimOptions["before"],
  planErasure?: (client: ProglogClient, previews: Execution) => Promise<Plan>,
): Promise<Execution> {
  const options = readClientOptions(command);
  // The end is read once, so that records appended after the prompt are kept.
  const request = {
    log,
    before: before === "latest"
      ? await withClient(options, (client) => findLatest(client, log))
      : before,
  };
  const amend = (plan: Plan): Plan =>
    planErasure ? omitRemark(plan, RESULTS_REMAIN_REMARK) : plan;
  const trim = async (client: ProglogClient, { step }: Execution) => {
    const result = await step<TrimResult>(
      `partition ${log}`,
      (mode) => client.trim({ ...request, mode }),
    );
    return { ...result, plan: amend(result.plan) };
  };
  const style = { ...options, usesStoredNames: isReplaced(command) };
  const advice = {
    log: unlessPartition(command, log),
    command: `proglog topics trim ${log} --before TIME`,
  };
  return await withClient(
    options,
    (client) =>
      withTopicWarning(client, advice, async () => {
        const execution = await confirmPlans(
          command,
          async (client, previews) => [
            (await trim(client, previews)).plan,
            ...planErasure
              ? [{
                ...await planErasure(client, previews),
                isDestructive: true,
              }]
              : [],
          ],
        );
        if (execution.mode === "do") {
          await trimAllServers(client, style, (server) =>
            trim(server, execution));
        } else printPlan((await trim(client, execution)).plan, style);
        return execution;
      }),
  );
}

/** A trim of all partitions of a topic, or an erasure of its results. */
type TopicTrim<Options> = Omit<Options, "mode"> & { readonly topic: string };

/** Sends a trim of a topic, and returns its plan. */
export function requestTopicTrim(
  client: ProglogClient,
  { step }: Execution,
  { topic, ...options }:
    | TopicTrim<TopicTrimOptions>
    | TopicTrim<TopicErasureOptions>,
): Promise<Plan> {
  return step<Plan>(
    `topic ${topic}`,
    (mode) => client.topic(topic).trim({ ...options, mode }),
  );
}

/** Trims all partitions of a topic, unless --dry-run is set, and prints the plan. */
export async function trimTopic(
  client: ProglogClient,
  command: PlanCommand,
  execution: Execution,
  options: TopicTrim<TopicTrimOptions>,
): Promise<void> {
  const name = options.topic;
  const plan = await requestTopicTrim(client, execution, options);
  printPlan(plan, {
    json: command.opts().json,
    usesStoredNames: isReplaced(command),
    extraFields: { name },
  });
  if (options.before !== "latest") return;
  const topic = await client.topics.describe(name, { partitions: true });
  warnOfWithheld(name, topic.partitions);
}

/** Returns the offset after the last readable record of a log. */
async function findLatest(
  { logs }: ProglogClient,
  log: string,
): Promise<number> {
  const info = await logs.describe(log);
  warnOfWithheld(log, [info]);
  return info.stableOffset ?? info.nextOffset;
}

function warnOfWithheld(
  name: string,
  logs: readonly Pick<LogInfo, "nextOffset" | "stableOffset">[],
): void {
  const count = logs.reduce(
    (sum, { nextOffset, stableOffset = nextOffset }) =>
      sum + nextOffset - stableOffset,
    0,
  );
  if (count > 0) printWithheldNotice(name, count);
}

/**
 * Errors that every server would return, so there is no point in trying the
 * others.
 */
const PERMANENT_ERRORS: ReadonlySet<ErrorCode> = new Set([
  "conflict",
  "invalid_argument",
  "not_found",
  "offset_out_of_range",
  "permission_denied",
]);

/**
 * Sends the trim to every server and prints the results. Continues past
 * unreachable servers, and throws `unavailable` at the end if there were any.
 */
async function trimAllServers(
  client: ProglogClient,
  options: ClientOptions & { readonly usesStoredNames: boolean },
  trim: (server: ProglogClient) => Promise<TrimResult>,
): Promise<void> {
  const trimmed: ServerTrimResult[] = [];
  let plan: Plan | undefined;
  const failedIds: string[] = [];
  const servers = await client.servers();
  for (const { id, rpcAddr } of servers) {
    const addrs = servers.length === 1 ? options.addrs : [rpcAddr];
    try {
      const response = await withClient({ ...options, addrs }, trim);
      // Keep the first plan: later servers find the records already deleted.
      if (response.plan.done) plan ??= response.plan;
      if (servers.length > 1 && response.address !== rpcAddr) {
        failedIds.push(id);
        printNotice(
          `${id}: did not confirm the trim, which the cluster has committed`,
        );
        continue;
      }
      trimmed.push({
        id,
        rpc_addr: rpcAddr,
        lowest_offset: response.lowestOffset,
        removed_bytes: response.removedBytes,
      });
    } catch (error) {
      if (!isProglogError(error)) throw error;
      if (PERMANENT_ERRORS.has(error.code)) throw error;
      failedIds.push(id);
      printNotice(`${id}: ${error.message}`);
    }
  }
  const extraFields = { servers: trimmed, failed: failedIds };
  if (plan !== undefined) printPlan(plan, { ...options, extraFields });
  else if (options.json) printJson(extraFields);
  if (!options.json) {
    for (const server of trimmed) printLine(formatResult(server));
  }
  if (failedIds.length === 0) return;
  throw unconfirmedTrimError(failedIds, { isCommitted: plan !== undefined });
}

/**
 * Returns the error for the servers that have not confirmed a trim. A committed trim
 * has deleted the records regardless, and these servers apply it when they catch up.
 */
export function unconfirmedTrimError(
  failedIds: readonly string[],
  { isCommitted }: { readonly isCommitted: boolean },
): ProglogError {
  const state = isCommitted ? "committed, but not confirmed" : "not confirmed";
  const subject = failedIds.length === 1 ? "it is" : "they are";
  return new ProglogError(
    "unavailable",
    `The trim is ${state} on ${
      failedIds.join(", ")
    }: run the command again when ${subject} reachable`,
    { details: { unreachable_node: failedIds[0]! } },
  );
}

/**
 * Parses --before as an offset, latest or a time. A future time is rejected, because it
 * would delete every record.
 */
export function parseBefore(
  text: string,
  nowMs: number,
): Parsed<TrimOptions["before"]> {
  if (text === "latest") return { ok: true, value: text };
  if (text === "now") return { ok: true, value: new Date(nowMs) };
  if (/^\d+$/.test(text)) {
    return parseWholeNumber(text, { min: 0, max: 2 ** 53 - 1 });
  }
  const time = parseTime(
    text.replace(/^@/, ""),
    nowMs,
    `Invalid offset or time "${text}": use a form such as 1000000, 7d (ago), 08:30, 2026-01-31 or 2026-01-31T08:30:00Z`,
  );
  if (!time.ok) return time;
  return time.value <= nowMs
    ? { ok: true, value: new Date(time.value) }
    : futureTimeError(time.value, { nowMs });
}

function formatResult(server: ServerTrimResult): string {
  return `${server.id} starts at ${server.lowest_offset}, freed ${server.removed_bytes} bytes`;
}
