/**
 * Shared behavior of destructive commands: the --dry-run and --yes options, the
 * confirmation prompt, and the text and JSON output of a plan, which describes
 * what a change did or would do.
 */
import {
  addOptions,
  Command,
  type CommandWith,
  type OptionsOf,
  type OptionValues,
} from "../options/commander.ts";
import { ProglogError } from "../../core/errors.ts";
import { escapeInvisible } from "../../core/names.ts";
import type {
  Mode,
  Plan,
  ProglogClient,
  VoterSet,
} from "../../net/client/mod.ts";
import { programArguments } from "../../net/os/process.ts";
import { ancestry } from "../../net/os/process_table.ts";
import { askAtTerminal, isTerminal } from "../../net/os/terminal.ts";
import { withClient } from "./connection.ts";
import { clientOptionsOf, type ClientValues } from "../options/options.ts";
import { plainJson, printJson, printNames } from "../terminal/output.ts";
import { table } from "../text/table.ts";
import { isTypedCommand } from "./typed_command.ts";
import { moreFailures, recordsText, sizeText } from "../text/units.ts";

/** Adds --dry-run and --yes. */
export function addPlanOptions<
  Args extends unknown[],
  Values extends OptionValues,
>(command: Command<Args, Values>): Command<Args, Values & PlanValues> {
  return addOptions(command, planOptions());
}

/** Adds --dry-run. */
export function addDryRun<Args extends unknown[], Values extends OptionValues>(
  command: Command<Args, Values>,
): Command<Args, Values & DryRunValues> {
  return addOptions(command, dryRunOptions());
}

type PlanValues = OptionsOf<typeof planOptions>;
type DryRunValues = OptionsOf<typeof dryRunOptions>;

function planOptions() {
  return dryRunOptions().option(
    "--yes",
    "skip the confirmation prompt (scripts are never prompted)",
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

/** Returns the mode that --dry-run selects. */
export function modeOf(command: CommandWith<DryRunValues>): Mode {
  return command.opts().dryRun ? "dry_run" : "do";
}

/** Prompts the user for confirmation. Tests replace it. */
export interface Questioner {
  /** Whether a user is present to respond. */
  readonly isThere: boolean;
  /**
   * Prints a question and returns the line that the user typed, or undefined at
   * the end of input.
   */
  ask(question: string): Promise<string | undefined>;
}

const TERMINAL: Questioner = {
  get isThere() {
    return isTerminal("stdin") && isTerminal("stderr") &&
      isTypedCommand(ancestry(), programArguments());
  },
  ask: askAtTerminal,
};

/**
 * Shows the plan of a destructive change and prompts for confirmation. Throws
 * `cancelled` unless the user confirms. There is no prompt in scripts, or with
 * --yes, --json or --dry-run.
 */
export async function askFirst(
  command: CommandWith<ClientValues & PlanValues>,
  planOf: (client: ProglogClient) => Promise<QuestionedPlan>,
  questioner: Questioner = TERMINAL,
): Promise<void> {
  const options = clientOptionsOf(command);
  const isAsked = modeOf(command) === "do" &&
    !options.json && !command.opts().yes && questioner.isThere;
  if (!isAsked) return;
  const plan = await withClient(options, planOf);
  // No prompt is needed if the server will reject the change, or if nothing is
  // lost.
  if (plan.refusal !== undefined || !losesSomething(plan)) return;
  const change = `${plan.change[0]?.toUpperCase()}${plan.change.slice(1)}`;
  const lines = [...planLines(plan), `${change}? [y/N] `].map(escapeInvisible);
  const answer = await questioner.ask(lines.join("\n"));
  if (/^y(es)?$/i.test(answer?.trim() ?? "")) return;
  throw new ProglogError("cancelled", "Nothing was changed", {
    details: { kind: "not_confirmed" },
  });
}

/** A plan, and whether it needs confirmation although it deletes no records. */
export type QuestionedPlan = Plan & { readonly isDestructive?: boolean };

/**
 * Reports whether a plan needs confirmation. Rewinding a cursor does not: it
 * only repeats records.
 */
function losesSomething(
  { records, voters, cursors, isDestructive = false }: QuestionedPlan,
): boolean {
  return isDestructive || records > 0 || voters !== undefined ||
    cursors.some(({ repeated }) => repeated === 0);
}

/**
 * Prints a plan as text or JSON. Throws `invalid_argument` if the plan was
 * rejected, so that the command fails.
 */
export function printPlan(
  plan: Plan,
  { json, more = {} }: {
    readonly json: boolean;
    /** Additional fields for the JSON output. */
    readonly more?: Readonly<Record<string, unknown>>;
  },
): void {
  if (json) printJson({ ...planJson(plan), ...more });
  else for (const line of planLines(plan)) printNames(line);
  const { refusal, change } = plan;
  if (refusal === undefined) return;
  const { why, wayOut, canBeForced } = refusal;
  const force = canBeForced ? ", or add --force" : "";
  const rest = wayOut === "" ? "" : `; ${wayOut}${force}`;
  throw new ProglogError("invalid_argument", `Cannot ${change}: ${why}${rest}`);
}

function planJson(plan: Plan) {
  const { refusal = null, voters, ...rest } = plan;
  const { before = null, after = null } = voters ?? {};
  const cursors = plan.cursors.map((one) => ({
    ...one,
    holder: one.holder ?? null,
  }));
  return plainJson({ ...rest, refusal, before, after, cursors }) as object;
}

/** Formats a plan as lines of text. */
export function planLines(plan: Plan): string[] {
  const { change, done, remarks, voters, records, bytes } = plan;
  return [
    done ? past(change) : `would ${change}`,
    ...remarks,
    ...(voters === undefined ? [] : [
      `before  ${votersInWords(voters.before)}`,
      `after   ${votersInWords(voters.after)}`,
    ]),
    ...(records === 0 ? [] : [
      `${done ? "deleted" : "would delete"} ${recordsText(records)}, about ${
        sizeText(bytes)
      }`,
    ]),
    ...cursorLines(plan),
  ];
}

/**
 * Puts the leading verb in the past tense: "remove node a" becomes "removed
 * node a".
 */
function past(change: string): string {
  return change.replace(
    /^\w+/,
    (verb) => `${verb.replace(/e$/, "").replace(/ry$/, "ri")}ed`,
  );
}

function cursorLines({ cursors, cursorCount }: Plan): string[] {
  if (cursorCount === 0) return [];
  const heads = ["CURSOR", "LOG", "FROM", "TO", "SKIPS", "REPEATS", "READER"];
  const rows = cursors.map((one) => [
    one.cursor,
    one.log,
    String(one.fromOffset),
    String(one.toOffset),
    String(one.skipped),
    String(one.repeated),
    one.holder ?? "-",
  ]);
  const more = cursorCount - cursors.length;
  const rest = more > 0 ? [`and ${more} more cursors`] : [];
  return [...table([heads, ...rows]), ...rest];
}

function votersInWords(set: VoterSet): string {
  const { voters, quorum, reachable, faultToleranceLeft } = set;
  const left = faultToleranceLeft < 0
    ? "no quorum"
    : `tolerates ${moreFailures(faultToleranceLeft)}`;
  return `${
    voters.join(", ")
  }: ${reachable} of ${voters.length} voters reachable, ${quorum} needed, ${left}`;
}
