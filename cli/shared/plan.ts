/**
 * Shared behavior of destructive commands: the --dry-run and --yes options, the
 * confirmation prompt, and the text and JSON output of a plan, which describes
 * what a change did or would do.
 */
import { formatSize } from "../../core/text/units.ts";
import {
  addOptions,
  Command,
  type CommandWith,
  type OptionsOf,
  type OptionValues,
} from "../options/commander.ts";
import { NO_EFFECT } from "../../core/cluster/retention/plan.ts";
import { ProglogError } from "../../core/errors.ts";
import { escapeInvisible } from "../../core/names.ts";
import type {
  Mode,
  Plan,
  Preview,
  ProglogClient,
  VoterSet,
} from "../../net/client/mod.ts";
import { withClient } from "./connection.ts";
import { type ClientValues, readClientOptions } from "../options/options.ts";
import {
  printError,
  printEscaped,
  printJson,
  toPlainJson,
} from "../terminal/output.ts";
import { formatTable } from "../text/table.ts";
import { askYesOrNo, type Prompter, TERMINAL_PROMPTER } from "./prompt.ts";
import { formatFaultTolerance, formatRecordCount } from "../text/units.ts";
import {
  GROUP_CURSOR_PREFIX,
  parsePartition,
  QUEUE_HOLDER,
} from "../../core/text/vocabulary.ts";
import { formatReaderName } from "./queue_names.ts";
import {
  executeConfirmed,
  executeDirectly,
  executePreviews,
  type Execution,
} from "./execution.ts";

/** Adds --dry-run and --yes. */
export function addPlanOptions<
  Args extends unknown[],
  Values extends OptionValues,
>(command: Command<Args, Values>): Command<Args, Values & PlanValues> {
  return addOptions(command, planOptions());
}

/** Adds --dry-run. */
export function addDryRunOption<
  Args extends unknown[],
  Values extends OptionValues,
>(
  command: Command<Args, Values>,
): Command<Args, Values & DryRunValues> {
  return addOptions(command, dryRunOptions());
}

/** A client command with --dry-run and --yes. */
export type PlanCommand = CommandWith<ClientValues & PlanValues>;

type PlanValues = OptionsOf<typeof planOptions>;
type DryRunValues = OptionsOf<typeof dryRunOptions>;

function planOptions() {
  return dryRunOptions().option(
    "--yes",
    "confirm a change that loses something, instead of being asked",
    false,
  );
}

function dryRunOptions() {
  return new Command().option(
    "--dry-run",
    "show what would change, without changing anything",
    false,
  );
}

/**
 * Returns "dry_run" if --dry-run is set, and "do" (apply the change) otherwise.
 */
export function readMode(command: CommandWith<DryRunValues>): Mode {
  return command.opts().dryRun ? "dry_run" : "do";
}

/** Computes the preview of a change. It makes its calls as steps of `execution`. */
type Fetch<T> = (client: ProglogClient, execution: Execution) => Promise<T>;

/**
 * Requires consent to a plan that loses something, like {@link confirm}. Resolves to the
 * execution that makes the change as its preview showed it.
 */
export async function confirmPlan(
  command: PlanCommand,
  fetchPlan: Fetch<ConfirmablePlan>,
  prompter: Prompter = TERMINAL_PROMPTER,
): Promise<Execution> {
  return await confirmPlans(
    command,
    async (client, execution) => [await fetchPlan(client, execution)],
    prompter,
  );
}

/**
 * Prompts like `confirmPlan`, makes a change unless --dry-run is set, and prints its
 * plan. `isDestructive` selects plans that need a prompt although they delete no records.
 */
export async function runPlan<P extends Plan>(
  command: PlanCommand,
  change: Fetch<P>,
  isDestructive: (plan: P) => boolean = () => false,
): Promise<void> {
  const options = readClientOptions(command);
  const execution = await confirmPlan(command, async (client, previews) => {
    const plan = await change(client, previews);
    return { ...plan, isDestructive: isDestructive(plan) };
  });
  printPlan(
    await withClient(options, (client) => change(client, execution)),
    options,
  );
}

/** Prompts like `confirmPlan`, once for several plans. */
export async function confirmPlans(
  command: PlanCommand,
  fetchPlans: Fetch<readonly ConfirmablePlan[]>,
  prompter: Prompter = TERMINAL_PROMPTER,
): Promise<Execution> {
  return await confirmChange(command, async (client, execution) => {
    // A change that the server will reject loses nothing.
    const plans = (await fetchPlans(client, execution)).filter(({ refusal }) =>
      !refusal
    );
    if (!plans.some(needsConfirmation)) return [];
    const change = plans.length > 1 ? "make these changes" : plans[0]!.change;
    return [
      ...plans.flatMap(formatPlan),
      `${change[0]?.toUpperCase()}${change.slice(1)}?`,
    ];
  }, prompter);
}

/**
 * Prompts like `confirmPlan`, for a change that has no plan. `fetchLines` resolves to
 * its description, which ends with a question, or to no lines if it needs no prompt.
 */
export async function confirmChange(
  command: PlanCommand,
  fetchLines: Fetch<readonly string[]>,
  prompter: Prompter = TERMINAL_PROMPTER,
): Promise<Execution> {
  const { dryRun, yes } = command.opts();
  if (dryRun || yes) return executeDirectly(readMode(command));
  const options = readClientOptions(command);
  const previews = new Map<string, Preview>();
  await confirm(command, async () => {
    const lines = await withClient(
      options,
      (client) => fetchLines(client, executePreviews(previews)),
    );
    // A pasted command may lack the flags of the cluster that it was meant for.
    const cluster = `in the cluster at ${options.addrs.join(", ")}:`;
    return lines.length === 0 ? [] : [cluster, ...lines];
  }, prompter);
  return executeConfirmed(
    previews,
    async ({ message }) =>
      prompter.isInteractive && await askYesOrNo(prompter, [
        `${message}.`,
        "Also include whatever is written until the change is made?",
      ]),
  );
}

/**
 * Requires consent to a change that loses something: --yes, or an answer at a terminal.
 * Without either, it prints the change to stderr and throws `cancelled`. `describe`
 * returns lines that end with a question, or no lines if the change loses nothing.
 */
export async function confirm(
  command: CommandWith<PlanValues>,
  describe: () => readonly string[] | Promise<readonly string[]>,
  prompter: Prompter = TERMINAL_PROMPTER,
): Promise<void> {
  const { dryRun, yes } = command.opts();
  if (dryRun || yes) return;
  const lines = await describe();
  if (lines.length === 0) return;
  if (!prompter.isInteractive) {
    for (const line of lines.slice(0, -1)) printError(escapeInvisible(line));
    throw new ProglogError(
      "cancelled",
      "Nothing was changed, because this change needs --yes or an answer at a terminal",
      { details: { kind: "confirmation_required" } },
    );
  }
  if (await askYesOrNo(prompter, lines)) return;
  throw new ProglogError("cancelled", "Nothing was changed", {
    details: { kind: "not_confirmed" },
  });
}

/**
 * A plan to be confirmed. `isDestructive` requires confirmation even if the
 * plan deletes no records.
 */
export type ConfirmablePlan = Plan & { readonly isDestructive?: boolean };

/** Returns the plan of a change that deletes nothing, and that the agents do not plan. */
export function localPlan(change: string, mode: Mode, remarks: string[]): Plan {
  const none = { ...NO_EFFECT, refusal: undefined, voters: undefined };
  return { ...none, change, done: mode === "do", remarks };
}

/** Returns a plan without a remark that another step of the command makes false. */
export function omitRemark(plan: Plan, remark: string): Plan {
  return { ...plan, remarks: plan.remarks.filter((it) => it !== remark) };
}

/**
 * Reports whether a plan loses something: records, a voter, the position of a reader, or
 * the outcome of a job. A rewound cursor only delivers records again, whereas a rewound
 * queue runs ended jobs again and replaces their results.
 */
function needsConfirmation(plan: ConfirmablePlan): boolean {
  const { records, voters, cursors, isDestructive = false } = plan;
  return isDestructive || records > 0 || voters !== undefined ||
    cursors.some(({ skipped, repeated, holder }) =>
      skipped > 0 || (repeated > 0 && holder === QUEUE_HOLDER) || !isMove(plan)
    );
}

function isMove({ change }: Plan): boolean {
  return change.startsWith("move ");
}

/**
 * Prints a plan as text or JSON. Throws `invalid_argument` if the plan was
 * rejected, so that the command fails.
 */
export function printPlan(
  plan: Plan,
  { json, extraFields = {} }: {
    readonly json: boolean;
    /** Additional fields for the JSON output. */
    readonly extraFields?: Readonly<Record<string, unknown>>;
  },
): void {
  if (json) printJson({ ...planToJson(plan), ...extraFields });
  else for (const line of formatPlan(plan)) printEscaped(line);
  throwIfRefused(plan);
}

/** Throws `invalid_argument` if a dry run found that the change would be rejected. */
export function throwIfRefused({ refusal, change }: Plan): void {
  if (refusal === undefined) return;
  const { why, wayOut, canBeForced } = refusal;
  const forceHint = canBeForced ? ", or add --force" : "";
  const advice = wayOut === "" ? "" : `; ${wayOut}${forceHint}`;
  throw new ProglogError(
    "invalid_argument",
    `Cannot ${change}: ${why}${advice}`,
  );
}

function planToJson(plan: Plan) {
  const { refusal = null, voters, isUnchanged: _, scope: __, ...rest } = plan;
  const { before = null, after = null } = voters ?? {};
  const cursors = plan.cursors.map((change) => ({
    ...change,
    holder: change.holder ?? null,
  }));
  return toPlainJson({ ...rest, refusal, before, after, cursors }) as object;
}

/** Formats a plan as lines of text. */
export function formatPlan(plan: Plan): string[] {
  const { remarks, voters, records, bytes } = plan;
  return [
    formatHeadline(plan),
    ...remarks,
    ...(voters === undefined ? [] : [
      `before  ${formatVoters(voters.before)}`,
      `after   ${formatVoters(voters.after)}`,
    ]),
    ...(records === 0 ? [] : [
      `${getDeletionVerb(plan)} ${formatRecordCount(records)}, about ${
        formatSize(bytes)
      }`,
    ]),
    ...formatCursorChanges(plan),
  ];
}

/** Returns the first line of a plan, which does not claim a deletion or a move that it lacks. */
function formatHeadline(plan: Plan): string {
  const { done, records, refusal } = plan;
  const isNeedless = isMove(plan)
    ? keepsPositions(plan)
    : plan.change.startsWith("change ") && plan.isUnchanged;
  if (isNeedless && !refusal) {
    return `${done ? "did" : "would"} not need to ${plan.change}`;
  }
  const change = records === 0
    ? plan.change.replace(/^delete the records /, "delete no records ")
    : plan.change;
  return done ? toPastTense(change) : `would ${change}`;
}

/** Reports whether a plan lists all its readers, and none of them skips or repeats anything. */
function keepsPositions({ cursors, cursorCount }: Plan): boolean {
  return cursorCount > 0 && cursors.length === cursorCount &&
    cursors.every(({ fromOffset, toOffset, skipped, repeated }) =>
      fromOffset === toOffset && skipped === 0 && repeated === 0
    );
}

/** Returns the words before the count of a plan's records. New limits take effect only later. */
function getDeletionVerb({ change, done }: Plan): string {
  if (!done) return "would delete";
  const isDeferred = /^(release |change the (settings|configuration) )/.test(
    change,
  );
  return isDeferred ? "retention will delete" : "deleted";
}

/**
 * Puts the leading verb in the past tense: "remove node a" becomes "removed
 * node a".
 */
function toPastTense(change: string): string {
  return change.replace(
    /^\w+/,
    (verb) => `${verb.replace(/e$/, "").replace(/ry$/, "ri")}ed`,
  );
}

/** Says who reads from a position. A plan does not list the workers or members of a reader. */
function describeHolder({ cursor, holder }: Plan["cursors"][number]): string {
  if (holder === QUEUE_HOLDER) return "its workers, if any";
  const isGroup = cursor.startsWith(GROUP_CURSOR_PREFIX);
  return holder ?? (isGroup ? "its members, if any" : "-");
}

function formatCursorChanges(
  { change, cursors, cursorCount }: Plan,
): string[] {
  if (cursorCount === 0) return [];
  const isDeletion = /^delete (topic|log|partition) /.test(change);
  const headings = [
    "READER",
    "TOPIC",
    "PARTITION",
    "FROM",
    "TO",
    "SKIPS",
    "REPEATS",
    "HELD BY",
  ];
  // The name of the changed topic may look like that of a partition.
  const [, changedTopic] = /\btopic "?([^\s"]+)/.exec(change) ?? [];
  const toNames = ({ cursor, log }: Plan["cursors"][number]): string[] => {
    const { topic, partition } = parsePartition(
      log,
      (it) => it === changedTopic,
    );
    return [formatReaderName(cursor, topic), topic, `${partition}`];
  };
  const rows = cursors.map((change) => [
    ...toNames(change),
    String(change.fromOffset),
    String(change.toOffset),
    String(change.skipped),
    String(change.repeated),
    describeHolder(change),
  ]);
  const omittedCount = cursorCount - cursors.length;
  const omittedLines = omittedCount > 0
    ? [`and ${omittedCount} more positions`]
    : [];
  const jobCount = cursors.filter(({ holder }) => holder === QUEUE_HOLDER)
    .reduce((sum, { skipped }) => sum + skipped, 0);
  const jobs = `${omittedCount > 0 ? "at least " : ""}${jobCount} open ${
    jobCount === 1 ? "job" : "jobs"
  }`;
  return [
    ...isDeletion && jobCount > 0
      ? [
        `this deletes ${jobs}, which the workers have not finished`,
      ]
      : [],
    ...isDeletion
      ? ["the deletion includes the positions of these readers:"]
      : [],
    ...formatTable([headings, ...rows]),
    ...omittedLines,
  ];
}

function formatVoters(set: VoterSet): string {
  const { voters, quorum, reachable, faultToleranceLeft } = set;
  const tolerance = faultToleranceLeft < 0
    ? reachable < quorum ? "no quorum" : "but writes fail"
    : `tolerates ${formatFaultTolerance(faultToleranceLeft)}`;
  return `${
    voters.join(", ")
  }: ${reachable} of ${voters.length} voters reachable, ${quorum} needed, ${tolerance}`;
}
