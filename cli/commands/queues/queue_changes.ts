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
import { ProglogError } from "../../../core/errors.ts";
import { type ByIds, UNFINISHED_JOB_STATES } from "../../../net/client/jobs.ts";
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
  repeatableOption,
} from "../../options/options.ts";
import { printNotice, toPlainJson } from "../../terminal/output.ts";
import {
  addPlanOptions,
  type ConfirmablePlan,
  confirmPlans,
  localPlan,
  printPlan,
  readMode,
} from "../../shared/plan.ts";
import { letterOption } from "./queue_jobs.ts";
import {
  defineJobCommand,
  readSelection,
  resolveQueues,
} from "./queue_selection.ts";
import { parseText } from "../../text/units.ts";
import { formatCount } from "../../shared/queue_table.ts";

const SKIPPED_SHOWN_MAX = 20;

/** The behavior that differs between retrying and discarding. */
interface JobAction {
  readonly name: "retry" | "discard";
  apply(
    client: ProglogClient,
    selection: LogSelection,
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
      "proglog queues retry jobs --id order-42",
      "proglog queues retry jobs --all dead --dry-run",
      "proglog queues retry --topic orders --all dead",
    ],
  }).action((_log, _offsets, _, cmd) =>
    changeJobs(cmd, {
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
  const drop = new Option(
    "--drop",
    "cancel open jobs: finish them without a dead letter",
  )
    .default(false).conflicts("reason");
  return defineChangeCommand("discard", {
    summary:
      "give up on jobs: open jobs become dead, and dead jobs are resolved",
    examples: [
      "proglog queues discard jobs 42 --reason 'order was cancelled'",
      "proglog queues discard jobs --id order-42 --drop",
      "proglog queues discard jobs --all dead --dry-run",
    ],
  })
    .addOption(commandLineOnly(reason))
    .addOption(commandLineOnly(drop))
    .action((_log, _offsets, { reason = "", drop }, cmd) =>
      changeJobs(cmd, {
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
  const id = repeatableOption(
    "--id <id>",
    "select the job with this ID, in any partition",
    parseText,
  )
    .conflicts(["all", "letter", "partition"]);
  return addPlanOptions(defineJobCommand(name, help))
    .argument(
      "[offsets...]",
      "the offsets of the jobs in the log",
    )
    .addOption(commandLineOnly(all))
    .addOption(commandLineOnly(id))
    .addOption(letterOption());
}

type ChangeCommand = CommandWith<OptionsOf<typeof defineChangeCommand>>;

/** The selected jobs of one log, or of one topic if they have IDs. */
type LogSelection = (JobSelection | ByIds<JobSelection>) & {
  readonly log: string;
};

async function changeJobs(
  command: ChangeCommand,
  action: JobAction,
): Promise<void> {
  const { all, id } = command.opts();
  const target = readSelection(command, id);
  const { offsets, ids } = target;
  if ((all === undefined) === (offsets.length + ids.length === 0)) {
    command.error(
      "specify either job offsets or --all <state>, or use --id <id>",
    );
  }
  await withClient(readClientOptions(command), async (client) => {
    // Select the jobs only once, so that the change applies to exactly the jobs
    // that the user confirmed.
    const selections: LogSelection[] = [];
    for (const { log, queue } of await resolveQueues(client, target)) {
      if (ids.length > 0) {
        // One request covers all partitions.
        selections.push({ log: target.name, queue, ids });
        break;
      }
      selections.push(
        await selectJobs(client, command, { log, queue, offsets }),
      );
    }
    await confirmPlans(command, async () => {
      const plans: ConfirmablePlan[] = [];
      for (const selection of selections) {
        const changes = await action.apply(client, selection, "dry_run");
        const isDestructive = changes.changed.some(({ state }) =>
          action.name === "discard" || all !== undefined || state === "running"
        );
        const plan = toPlan(changes, {
          command,
          selection,
          action,
          done: false,
        });
        plans.push({ ...plan, isDestructive });
      }
      return plans;
    });
    for (const selection of selections) {
      await applyChange(client, { command, selection, action });
    }
  });
}

/** A change to the selected jobs of one log. */
interface JobChange {
  readonly command: ChangeCommand;
  readonly selection: LogSelection;
  readonly action: JobAction;
}

async function applyChange(
  client: ProglogClient,
  change: JobChange,
): Promise<void> {
  const { command, selection, action } = change;
  const { all, json, topic } = command.opts();
  const mode = readMode(command);
  const changes = await action.apply(client, selection, mode);
  const plan = toPlan(changes, { ...change, done: mode === "do" });
  const { changed, skipped } = changes;
  const extraFields = {
    jobs: toPlainJson(changed),
    skipped,
    ...(topic !== undefined && { log: selection.log }),
  };
  const isFailure = all === undefined && skipped.length > 0;
  if (json || changed.length > 0 || !isFailure) {
    printPlan(plan, { json, extraFields });
  }
  reportSkipped(changes, { selection, action, isFailure });
}

async function selectJobs(
  client: ProglogClient,
  command: ChangeCommand,
  target: LogSelection,
): Promise<LogSelection> {
  const values = command.opts();
  const { log, queue } = target;
  const state = values.all as UnfinishedJobState | undefined;
  if (state === undefined) {
    return { ...target, isLetter: values.letter };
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
  { command, selection: { log, queue }, action, done }: JobChange & {
    readonly done: boolean;
  },
): Plan {
  const { topic, id } = command.opts();
  const place = topic === undefined || id ? "" : ` in log ${log}`;
  const [first, ...rest] = changes.changed;
  const jobs = first !== undefined && rest.length === 0
    ? `job ${id ? first.id : first.offset}`
    : formatCount(changes.changed.length, "job");
  const change = `${action.name} ${jobs} of queue ${queue}${place}`;
  const remarks = action.describeEffects(changes, log);
  return localPlan(change, done ? "do" : "dry_run", remarks);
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
    readonly selection: LogSelection;
    readonly action: JobAction;
    readonly isFailure: boolean;
  },
): void {
  const noun = "isLetter" in selection && selection.isLetter ? "letter" : "job";
  const messages = skipped.slice(0, SKIPPED_SHOWN_MAX).map((job) =>
    `Cannot ${action.name} ${noun} ${job.id ?? job.offset}: ${job.reason}`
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
