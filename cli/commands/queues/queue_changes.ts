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
import { isProglogError } from "../../../core/errors.ts";
import { UNFINISHED_JOB_STATES } from "../../../net/client/jobs.ts";
import type {
  ChangeMode,
  JobChanges,
  Plan,
  ProglogClient,
  SkippedJob,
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
} from "../../shared/plan.ts";
import { letterOption } from "./queue_jobs.ts";
import {
  defineJobCommand,
  readSelection,
  resolveQueues,
  warnOfAbsentWorkers,
} from "./queue_selection.ts";
import { parseText } from "../../text/units.ts";
import {
  classifySkipped,
  describeUnlisted,
  type LogSelection,
  selectsLetters,
  throwIfAny,
} from "./left_jobs.ts";
import { formatCount } from "../../shared/queue_table.ts";
import {
  describeNamedQueue,
  describeTopicQueue,
} from "../../shared/queue_names.ts";
import { addRegistryOptions } from "../../options/registry_options.ts";
import type { Schemas } from "../../schemas/types.ts";
import { withSchemas } from "../records/registry.ts";
import {
  checkSchemaOptions,
  valueSchemaOption,
} from "../records/schema_options.ts";
import { encodeCorrection } from "./job_schemas.ts";
import type { Execution } from "../../shared/execution.ts";

const SKIPPED_SHOWN_MAX = 20;
/** The time between notices while `--all` selects jobs. Old ones take milliseconds each. */
const NOTICE_INTERVAL_MS = 5_000;

/** In how many of the selected partitions a queue is paused. */
type Pause = "none" | "some" | "all";

/** The behavior that differs between retrying and discarding. */
interface JobAction {
  readonly name: "retry" | "discard";
  apply(
    client: ProglogClient,
    selection: LogSelection,
    mode: ChangeMode,
  ): Promise<JobChanges>;
  /** Returns the lines of the plan that describe the effects of the change. */
  describeEffects(changes: JobChanges, pause: Pause): string[];
}

/** Creates the `queues retry` command. */
export function retryCommand(): AnyCommand {
  const value = new Option(
    "--value <text>",
    "corrected value with which one dead job runs again",
  ).conflicts("all");
  const command = defineChangeCommand("retry", {
    summary: "run delayed, failed, running or dead jobs again now",
    examples: [
      "proglog queues retry jobs 42",
      "proglog queues retry jobs --id order-42",
      `proglog queues retry jobs 42 --value '{"to":"anna@example.net"}'`,
      "proglog queues retry jobs --all dead --dry-run",
      "proglog queues retry --topic orders --all dead",
    ],
  }).addOption(commandLineOnly(value));
  const schema = valueSchemaOption("with --value, in place of the job's own: ");
  return addRegistryOptions(command).addOption(schema).action(
    (_log, _offsets, { value, valueSchema, id }, cmd) => {
      const { offsets, ids } = readSelection(cmd, id);
      const isCorrected = value !== undefined;
      if (isCorrected && offsets.length + ids.length !== 1) {
        cmd.error("--value requires the offset or the ID of exactly one job");
      }
      if (valueSchema !== undefined && !isCorrected) {
        cmd.error("--value-schema requires --value");
      }
      const retry = (schemas?: Schemas): Promise<void> => {
        checkSchemaOptions(cmd, schemas);
        // The dry run and the change use the same bytes.
        let corrected: Uint8Array | string | undefined;
        return changeJobs(cmd, {
          name: "retry",
          async apply(client, selection, mode): Promise<JobChanges> {
            corrected ??= isCorrected && schemas !== undefined
              ? await encodeCorrection(client, selection, {
                value,
                schemas,
                valueSchema,
              })
              : value;
            return await client.queues.retryJobs(
              {
                ...selection,
                ...(corrected !== undefined && { value: corrected }),
              },
              mode,
            );
          },
          describeEffects: (changes, pause) =>
            describeRetry(changes, { isCorrected, pause }),
        });
      };
      return isCorrected ? withSchemas(cmd, retry) : retry();
    },
  );
}

/** Creates the `queues discard` command. */
export function discardCommand(): AnyCommand {
  const reason = new Option(
    "--reason <text>",
    "reason to record with the dead jobs",
  );
  const drop = new Option(
    "--drop",
    "cancel open jobs: finish them instead of making them dead",
  )
    .default(false).conflicts("reason");
  const dead = new Option(
    "--dead",
    "the offsets or IDs name dead jobs: resolve them, so that they cannot be retried",
  ).conflicts(["all", "drop", "reason"]);
  return defineChangeCommand("discard", {
    summary: "give up on jobs: make open jobs dead, or resolve dead jobs",
    examples: [
      "proglog queues discard jobs 42 --reason 'order was cancelled'",
      "proglog queues discard jobs --id order-42 --drop",
      "proglog queues discard jobs 42 --dead",
      "proglog queues discard jobs --all dead --dry-run",
    ],
  })
    .addOption(commandLineOnly(reason))
    .addOption(commandLineOnly(drop))
    .addOption(commandLineOnly(dead))
    .action((_log, _offsets, { reason = "", drop, dead }, cmd) =>
      changeJobs(cmd, {
        name: "discard",
        apply: ({ queues }, selection, mode) =>
          queues.discardJobs(
            { ...selection, ...dead && { state: "dead" }, reason, drop },
            mode,
          ),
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
      "the offsets of the jobs in their partition",
    )
    .addOption(commandLineOnly(all))
    .addOption(commandLineOnly(id))
    .addOption(letterOption());
}

type ChangeCommand = CommandWith<OptionsOf<typeof defineChangeCommand>>;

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
    const selected: JobChange[] = [];
    const queues = await resolveQueues(client, target);
    warnOfAbsentWorkers(queues);
    for (const info of queues) {
      const { log, queue } = info;
      if (ids.length > 0) {
        // One request covers all partitions.
        const selection = { log: target.name, queue, ids };
        const title = describeTopicQueue(target.name, queue);
        selected.push({
          command,
          selection,
          action,
          title,
          pause: toPause(queues),
        });
        break;
      }
      const title = describeNamedQueue(info);
      const selection = await selectJobs(client, command, {
        target: { log, queue, offsets },
        title,
      });
      selected.push({
        command,
        selection,
        action,
        title,
        pause: toPause([info]),
      });
    }
    const execution = await confirmPlans(command, async (_, previews) => {
      const plans: ConfirmablePlan[] = [];
      for (const change of selected) {
        const changes = await requestChange(client, change, previews);
        // A retry loses only a running attempt, or the due times of delayed jobs.
        const isDestructive = changes.changed.some(({ state }) =>
          action.name === "discard" || all === "delayed" || state === "running"
        );
        const plan = toPlan(changes, { ...change, done: false });
        plans.push({ ...plan, isDestructive });
      }
      return plans;
    });
    // A job that is left in one partition must not keep the others from changing.
    const problems: string[] = [];
    for (const change of selected) {
      problems.push(...await applyChange(client, change, execution));
    }
    if (all === "dead") {
      problems.push(...describeUnlisted(queues, action.name));
    }
    throwIfAny(problems);
  });
}

/** A change to the selected jobs of one log. */
interface JobChange {
  readonly command: ChangeCommand;
  readonly selection: LogSelection;
  readonly action: JobAction;
  /** The queue in messages, such as "queue mail (partition 1)". */
  readonly title: string;
  readonly pause: Pause;
}

function toPause(queues: readonly { readonly isPaused: boolean }[]): Pause {
  const count = queues.filter(({ isPaused }) => isPaused).length;
  if (count === 0) return "none";
  return count === queues.length ? "all" : "some";
}

/** Sends a change as a step of an execution. */
function requestChange(
  client: ProglogClient,
  { action, selection, title }: JobChange,
  { step }: Execution,
): Promise<JobChanges> {
  return step<JobChanges>(
    `${title} in ${selection.log}`,
    (mode) => action.apply(client, selection, mode),
  );
}

/** Applies and prints a change. Returns the messages about jobs that it failed to change. */
async function applyChange(
  client: ProglogClient,
  change: JobChange,
  execution: Execution,
): Promise<string[]> {
  const { command, selection } = change;
  const { all, json, topic } = command.opts();
  const changes = await requestChange(client, change, execution);
  const plan = toPlan(changes, { ...change, done: execution.mode === "do" });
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
  const { failed = [], overtaken = [] } = await classifySkipped(
    client,
    selection,
    skipped,
  );
  for (const message of await describeSkipped(client, overtaken, change)) {
    printNotice(message);
  }
  return await describeSkipped(client, failed, change);
}

async function selectJobs(
  client: ProglogClient,
  command: ChangeCommand,
  { target, title }: { readonly target: LogSelection; readonly title: string },
): Promise<LogSelection> {
  const values = command.opts();
  const { log, queue } = target;
  const state = values.all as UnfinishedJobState | undefined;
  if (state === undefined) {
    return { ...target, isLetter: values.letter };
  }
  const jobs: { offset: number; letter: number | undefined }[] = [];
  let noticeAtMs = performance.now() + NOTICE_INTERVAL_MS;
  for await (const job of client.queues.jobs({ log, queue, state })) {
    if (performance.now() >= noticeAtMs) {
      printNotice(
        `still selecting: ${
          formatCount(jobs.length, "job")
        } of ${title} so far`,
      );
      noticeAtMs = performance.now() + NOTICE_INTERVAL_MS;
    }
    jobs.push({ offset: job.offset, letter: job.letter });
  }
  // The change may take several requests, and the jobs of each become due before the next.
  jobs.sort((a, b) => a.offset - b.offset);
  const offsets = jobs.map(({ offset }) => offset);
  const letters = jobs.flatMap(({ letter }) => letter ?? []);
  // A letter spares the leader the lookups by offset, but not every dead job has one.
  const isLetter = state === "dead" && letters.length === offsets.length;
  return { log, queue, offsets: isLetter ? letters : offsets, isLetter, state };
}

function toPlan(
  changes: JobChanges,
  { command, title, action, pause, done }: JobChange & {
    readonly done: boolean;
  },
): Plan {
  const { id } = command.opts();
  const changed = action.name === "retry"
    ? changes.changed.filter((job) => !isAlreadyDue(job))
    : changes.changed;
  const [first, ...rest] = changed;
  const jobs = first !== undefined && rest.length === 0
    ? nameChanged(first, { isById: Boolean(id) })
    : formatCount(changed.length, "job");
  const change = `${action.name} ${jobs} of ${title}`;
  const remarks = action.describeEffects(changes, pause);
  return localPlan(change, done ? "do" : "dry_run", remarks);
}

/** Returns the name of a changed job. The offset of a foreign one belongs to another job. */
function nameChanged(
  { id, offset, letter, isForeign }: JobChanges["changed"][number],
  { isById }: { readonly isById: boolean },
): string {
  return isForeign ? nameByLetter(letter) : `job ${isById ? id : offset}`;
}

/**
 * Reports whether a retry leaves a job unchanged. A ready job has a worker only if that
 * worker is absent, and a retry ends the wait for it.
 */
function isAlreadyDue(
  { state, worker }: JobChanges["changed"][number],
): boolean {
  return state === "blocked" || (state === "ready" && !worker);
}

function describeRetry(
  changes: JobChanges,
  { isCorrected, pause }: {
    readonly isCorrected: boolean;
    readonly pause: Pause;
  },
): string[] {
  const due = changes.changed.filter(isAlreadyDue);
  const blocked = due.filter(({ state }) => state === "blocked").length;
  const ready = due.length - blocked;
  const { dead, running, waiting: open } = countByState(changes);
  const waiting = open - due.length;
  const foreign = changes.changed.filter(({ isForeign }) => isForeign).length;
  const appended =
    changes.changed.filter(({ isAppended, isForeign }) =>
      isAppended && !isForeign
    ).length;
  const reopened = dead - foreign - appended;
  const valueNote = isCorrected ? " and the new value" : "";
  const otherQueues = changes.otherQueues.join(", ");
  const dueText = pause === "none" ? "due now" : "due";
  return [
    waiting > 0 && `${formatCount(waiting, "waiting job")}: ${dueText}`,
    ready > 0 &&
    `${formatCount(ready, "ready job")}: unchanged, and waiting for a worker`,
    blocked > 0 &&
    `${
      formatCount(blocked, "blocked job")
    }: unchanged, and waiting for an earlier job with the same key`,
    running > 0 &&
    `${formatCount(running, "running job")}: aborted and ${dueText}`,
    foreign > 0 &&
    `${
      formatCount(foreign, "dead job")
    }, possibly of an earlier or another topic: appended to this topic, at a new offset`,
    appended > 0 &&
    `${
      formatCount(appended, "dead job")
    }: appended to this topic, with a new offset${valueNote}`,
    reopened > 0 &&
    `${
      formatCount(reopened, "dead job")
    }: ${dueText}, with new attempts${valueNote}`,
    dead > 0 && otherQueues !== "" &&
    `the topic's other queues also run retried dead jobs: ${otherQueues}`,
    pause !== "none" && changes.changed.length > 0 &&
    (pause === "all"
      ? "the queue is paused, and starts no job until `proglog queues resume`"
      : "some partitions of the queue are paused, and start no job until `proglog queues resume`"),
  ].filter((effect) => effect !== false);
}

function describeDiscard(
  changes: JobChanges,
  { drop }: { readonly drop: boolean },
): string[] {
  const { dead, running, waiting } = countByState(changes);
  const outcome = drop ? "canceled" : "marked as dead";
  return [
    waiting > 0 && `${formatCount(waiting, "waiting job")}: ${outcome}`,
    running > 0 &&
    `${formatCount(running, "running job")}: aborted and ${outcome}`,
    dead > 0 &&
    `${formatCount(dead, "dead job")}: resolved, so that no retry returns ${
      dead === 1 ? "it" : "them"
    }`,
    !drop && waiting + running > 0 &&
    "dead jobs are reported until you retry them, or resolve them with --dead",
  ].filter((effect) => effect !== false);
}

function countByState({ changed }: JobChanges) {
  const dead = changed.filter(({ state }) => state === "dead").length;
  const running = changed.filter(({ state }) => state === "running").length;
  return { dead, running, waiting: changed.length - dead - running };
}

/** Returns the messages that say why jobs were skipped. */
async function describeSkipped(
  client: ProglogClient,
  skipped: readonly SkippedJob[],
  change: JobChange,
): Promise<string[]> {
  const { command, title, action } = change;
  const { topic, id } = command.opts();
  const place = topic === undefined || id ? "" : ` of ${title}`;
  const messages: string[] = [];
  for (const job of skipped.slice(0, SKIPPED_SHOWN_MAX)) {
    const name = await nameSkipped(client, job, change);
    messages.push(`Cannot ${action.name} ${name}${place}: ${job.reason}`);
  }
  if (skipped.length > messages.length) {
    messages.push(`Skipped ${formatCount(skipped.length, "job")} in total`);
  }
  return messages;
}

/**
 * Returns the name of a skipped job for a message. `--all` may select jobs by their dead
 * letters, but other commands expect the job's own offset.
 */
async function nameSkipped(
  { queues }: ProglogClient,
  { id, offset }: SkippedJob,
  { command, selection }: JobChange,
): Promise<string> {
  if (!selectsLetters(selection)) return `job ${id ?? offset}`;
  if (command.opts().letter) return nameByLetter(offset);
  const { log, queue } = selection;
  try {
    const job = await queues.job({ log, queue, offset, isLetter: true });
    return `job ${job.offset}`;
  } catch (error) {
    if (!isProglogError(error)) throw error;
    return nameByLetter(offset);
  }
}

/** Names a dead job by the offset of its copy in the topic of dead jobs. */
function nameByLetter(letter: number | undefined): string {
  return `the job of \`--letter ${letter}\``;
}
