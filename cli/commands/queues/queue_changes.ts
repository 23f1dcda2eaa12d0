/**
 * `proglog queues retry` and `proglog queues discard`: change the state of
 * selected jobs. A destructive change is first shown as a plan (the result of a
 * dry run), which the user must confirm.
 */
import {
  type AnyCommand,
  type CommandWith,
  Option,
  type OptionsOf,
} from "../../options/commander.ts";
import { NO_EFFECT } from "../../../core/cluster/plan.ts";
import { ProglogError } from "../../../core/errors.ts";
import { UNFINISHED_JOB_STATES } from "../../../net/client/jobs.ts";
import type {
  JobChanges,
  JobSelection,
  Mode,
  Plan,
  ProglogClient,
  UnfinishedJobState,
} from "../../../net/client/mod.ts";
import { withClient } from "../../shared/connection.ts";
import {
  commandLineOnly,
  type defineCommand,
  readClientOptions,
} from "../../options/options.ts";
import { printNotice, toPlainJson } from "../../terminal/output.ts";
import {
  addPlanOptions,
  confirmPlan,
  printPlan,
  readMode,
} from "../../shared/plan.ts";
import {
  defineJobCommand,
  letterOption,
  parseOffset,
  resolveQueue,
} from "./queue_jobs.ts";
import { formatCount } from "../../shared/queue_table.ts";

const SKIPPED_SHOWN_MAX = 20;

/** The behavior that differs between retrying and discarding. */
interface JobAction {
  readonly name: "retry" | "discard";
  apply(
    client: ProglogClient,
    selection: JobSelection,
    mode: Mode,
  ): Promise<JobChanges>;
  /** Returns the lines of the plan that describe the effects of the change. */
  describeEffects(changes: JobChanges, log: string): string[];
}

/** Creates the `queues retry` command. */
export function retryCommand(): AnyCommand {
  return defineChangeCommand("retry", {
    summary: "run delayed, failed, running or dead jobs again now",
    examples: [
      "proglog queues retry jobs 42",
      "proglog queues retry jobs --all dead --dry-run",
    ],
  }).action((log: string, offsets: number[] = [], _, cmd) =>
    changeJobs(cmd, { log, offsets }, {
      name: "retry",
      apply: ({ queues }, selection, mode) => queues.retryJobs(selection, mode),
      describeEffects: describeRetry,
    })
  );
}

/** Creates the `queues discard` command. */
export function discardCommand(): AnyCommand {
  const reason = new Option(
    "--reason <text>",
    "reason to record in the dead letters",
  );
  const drop = new Option("--drop", "finish open jobs without a dead letter")
    .default(false).conflicts("reason");
  return defineChangeCommand("discard", {
    summary:
      "give up on jobs: open jobs become dead, and dead jobs are resolved",
    examples: [
      "proglog queues discard jobs 42 --reason 'order was cancelled'",
      "proglog queues discard jobs --all dead --dry-run",
    ],
  })
    .addOption(commandLineOnly(reason))
    .addOption(commandLineOnly(drop))
    .action((log: string, offsets: number[] = [], { reason = "", drop }, cmd) =>
      changeJobs(cmd, { log, offsets }, {
        name: "discard",
        apply: ({ queues }, selection, mode) =>
          queues.discardJobs({ ...selection, reason, drop }, mode),
        describeEffects: (changes) => describeDiscard(changes, { drop }),
      })
    );
}

function defineChangeCommand(
  name: string,
  help: Parameters<typeof defineCommand>[1],
) {
  const all = new Option("--all <state>", "select all jobs in this state")
    .choices(UNFINISHED_JOB_STATES).conflicts("letter");
  return addPlanOptions(defineJobCommand(name, help))
    .argument(
      "[offsets...]",
      "the offsets of the jobs in the log",
      (
        text,
        previousOffsets: number[] = [],
      ) => [...previousOffsets, parseOffset(text)],
    )
    .addOption(commandLineOnly(all))
    .addOption(letterOption());
}

type ChangeCommand = CommandWith<OptionsOf<typeof defineChangeCommand>>;

/** The log and the job offsets given on the command line. */
interface Target {
  readonly log: string;
  readonly offsets: readonly number[];
}

async function changeJobs(
  command: ChangeCommand,
  target: Target,
  action: JobAction,
): Promise<void> {
  const { all } = command.opts();
  if ((all === undefined) === (target.offsets.length === 0)) {
    command.error("specify either job offsets or --all <state>");
  }
  const options = readClientOptions(command);
  // Select the jobs only once, so that the change applies to exactly the jobs
  // that the user confirmed.
  const selection = await withClient(
    options,
    (client) => selectJobs(client, command, target),
  );
  await confirmPlan(command, async (client) => {
    const changes = await action.apply(client, selection, "dry_run");
    const isDestructive = changes.changed.some(({ state }) =>
      action.name === "discard" || all !== undefined || state === "running"
    );
    const plan = toPlan(changes, { selection, action, done: false });
    return { ...plan, isDestructive };
  });
  const mode = readMode(command);
  const changes = await withClient(
    options,
    (client) => action.apply(client, selection, mode),
  );
  const plan = toPlan(changes, { selection, action, done: mode === "do" });
  const { changed, skipped } = changes;
  const extraFields = { jobs: toPlainJson(changed), skipped };
  const isFailure = all === undefined && skipped.length > 0;
  if (options.json || changed.length > 0 || !isFailure) {
    printPlan(plan, { json: options.json, extraFields });
  }
  reportSkipped(changes, { selection, action, isFailure });
}

async function selectJobs(
  client: ProglogClient,
  command: ChangeCommand,
  target: Target,
): Promise<JobSelection & { readonly log: string }> {
  const values = command.opts();
  const { log, queue } = await resolveQueue(client, target.log, values.queue);
  const state = values.all as UnfinishedJobState | undefined;
  if (state === undefined) {
    return { log, queue, offsets: target.offsets, isLetter: values.letter };
  }
  const isLetter = state === "dead";
  const offsets = await Array.fromAsync(
    client.queues.jobs({ log, queue, state }),
    ({ offset, letter }) => letter ?? offset,
  );
  return { log, queue, offsets, isLetter, state };
}

function toPlan(
  changes: JobChanges,
  { selection: { log, queue }, action, done }: {
    readonly selection: JobSelection & { readonly log: string };
    readonly action: JobAction;
    readonly done: boolean;
  },
): Plan {
  const [first, ...rest] = changes.changed;
  const jobs = first !== undefined && rest.length === 0
    ? `job ${first.offset}`
    : formatCount(changes.changed.length, "job");
  return {
    ...NO_EFFECT,
    change: `${action.name} ${jobs} of queue ${queue}`,
    done,
    refusal: undefined,
    voters: undefined,
    remarks: action.describeEffects(changes, log),
  };
}

function describeRetry(changes: JobChanges, log: string): string[] {
  const { dead, running, waiting } = countByState(changes);
  const otherQueues = changes.otherQueues.join(", ");
  return [
    waiting > 0 && `${formatCount(waiting, "waiting job")}: due now`,
    running > 0 &&
    `${formatCount(running, "running job")}: aborted and started again`,
    dead > 0 &&
    `${formatCount(dead, "dead job")}: appended to log ${log} at a new offset`,
    dead > 0 && otherQueues !== "" &&
    `the log's other queues also run appended jobs: ${otherQueues}`,
  ].filter((effect) => effect !== false);
}

function describeDiscard(
  changes: JobChanges,
  { drop }: { readonly drop: boolean },
): string[] {
  const { dead, running, waiting } = countByState(changes);
  const outcome = drop
    ? "dropped without a dead letter"
    : "moved to the dead letters";
  return [
    waiting > 0 && `${formatCount(waiting, "waiting job")}: ${outcome}`,
    running > 0 &&
    `${formatCount(running, "running job")}: aborted and ${outcome}`,
    dead > 0 &&
    `${formatCount(dead, "dead job")}: resolved, so that no retry returns it`,
  ].filter((effect) => effect !== false);
}

function countByState({ changed }: JobChanges) {
  const dead = changed.filter(({ state }) => state === "dead").length;
  const running = changed.filter(({ state }) => state === "running").length;
  return { dead, running, waiting: changed.length - dead - running };
}

/**
 * Prints why jobs were skipped. If `isFailure` is set, the last message is
 * thrown as a `conflict` error.
 */
function reportSkipped(
  { skipped }: JobChanges,
  { selection, action, isFailure }: {
    readonly selection: JobSelection;
    readonly action: JobAction;
    readonly isFailure: boolean;
  },
): void {
  const noun = selection.isLetter ? "letter" : "job";
  const messages = skipped.slice(0, SKIPPED_SHOWN_MAX).map((job) =>
    `Cannot ${action.name} ${noun} ${job.offset}: ${job.reason}`
  );
  if (skipped.length > messages.length) {
    messages.push(`Skipped ${formatCount(skipped.length, noun)} in total`);
  }
  const errorMessage = isFailure ? messages.pop() : undefined;
  for (const message of messages) printNotice(message);
  if (errorMessage !== undefined) {
    throw new ProglogError("conflict", errorMessage);
  }
}
