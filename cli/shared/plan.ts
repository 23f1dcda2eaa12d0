/**
 * What a change did, or would do: the same lines and the same JSON for every verb
 * that takes something away, and the question before it at a terminal.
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

/** For verbs that take something away. */
export function addPlanOptions<
  Args extends unknown[],
  Values extends OptionValues,
>(command: Command<Args, Values>): Command<Args, Values & PlanValues> {
  return addOptions(command, planOptions());
}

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

export function modeOf(command: CommandWith<DryRunValues>): Mode {
  return command.opts().dryRun ? "dry_run" : "do";
}

/** The operator who confirms a deletion. */
export interface Questioner {
  readonly isThere: boolean;
  /** Resolves to the line that was typed; undefined at the end of the input. */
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
 * At a terminal, before a change: shows what it would take away, and asks. Throws
 * `cancelled` unless the answer is yes. A script is not asked.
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
  // The servers refuse with a reason, and what is only read again is not lost.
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

function losesSomething(
  { records, voters, cursors, isDestructive = false }: QuestionedPlan,
): boolean {
  return isDestructive || records > 0 || voters !== undefined ||
    cursors.some(({ repeated }) => repeated === 0);
}

/** Throws where the change would be refused, so that a script learns it. */
export function printPlan(
  plan: Plan,
  { json, more = {} }: {
    readonly json: boolean;
    /** What this verb knows besides. */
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

/** "remove node a" is "removed node a". */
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
