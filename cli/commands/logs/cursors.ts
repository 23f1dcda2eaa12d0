/**
 * `proglog cursors`: lists cursors with their lag and the time until retention
 * deletes unread records, and resets or deletes cursors.
 */
import { formatDuration, formatSize } from "../../../core/text/units.ts";
import { addOptions, type AnyCommand } from "../../options/commander.ts";
import type {
  ChangeMode,
  CursorInfo,
  Plan,
  ProglogClient,
  QueueInfo,
} from "../../../net/client/mod.ts";
import { withClient } from "../../shared/connection.ts";
import {
  toReaderPermissions,
  warnIfFiltered,
} from "../../shared/filtered_listing.ts";
import { readResetPosition, resetPositionOptions } from "./reset_options.ts";
import {
  addClientOptions,
  defineCommand,
  readClientOptions,
} from "../../options/options.ts";
import { topicOption, withTopicWarning } from "../../shared/topic_option.ts";
import { outputWidth } from "../../../net/os/terminal.ts";
import { printEscaped, printJson } from "../../terminal/output.ts";
import {
  addPlanOptions,
  confirmPlan,
  type PlanCommand,
  printPlan,
} from "../../shared/plan.ts";
import {
  formatStoredQueueTable,
  listQueues,
  queueToJson,
} from "../../shared/queue_table.ts";
import { formatTable } from "../../text/table.ts";
import { changeTopicCursor, selectByTopic } from "./topic_cursors.ts";
import { formatCommand } from "../../text/command_line.ts";
import { isReplaced } from "../../options/former_commands.ts";
import {
  describeTopicQueue,
  formatReaderName,
} from "../../shared/queue_names.ts";
import { describeCursor } from "../../../core/text/vocabulary.ts";
import { formatLagAge, getLagAge } from "../../shared/cursor_lag.ts";
import { checkAges } from "../../shared/cluster_time.ts";
import { boundCursorAge, boundQueueAge } from "../../shared/skewed_ages.ts";
import type { Execution } from "../../shared/execution.ts";

/** Creates the `proglog cursors` command. */
export function cursorsCommand(): AnyCommand {
  return defineCommand("cursors", {
    summary:
      "list, reset and delete cursors: the stored positions of consumers",
    examples: ["proglog cursors"],
  })
    .addCommand(listCommand(), { isDefault: true })
    .addCommand(resetCommand())
    .addCommand(deleteCommand());
}

function listCommand(): AnyCommand {
  const command = defineCommand("list", {
    summary: "list cursors and work queues, with their lag",
    examples: ["proglog cursors list --log orders/eu"],
  });
  return addClientOptions(command)
    .option("--log <name>", "only cursors of this log")
    .addOption(topicOption("only cursors of the partitions of this topic"))
    .action(async (values, cmd) => {
      const options = readClientOptions(cmd);
      const reported = await withClient(
        options,
        (client) => listCursors(client, values),
      );
      const skewMs = await checkAges(options, reported.cursors.map(getLagAge));
      const cursors = reported.cursors.map((it) => boundCursorAge(it, skewMs));
      const queues = reported.queues.map((it) => boundQueueAge(it, skewMs));
      await warnIfFiltered(
        options,
        toReaderPermissions(["cursor", "queue"], values.topic ?? values.log),
      );
      if (options.json) {
        return printJson({
          cursors: cursors.map(cursorToJson),
          queues: queues.map(queueToJson),
        });
      }
      const width = outputWidth();
      for (const line of formatCursorTable(cursors, width)) printEscaped(line);
      if (queues.length === 0) return;
      for (const line of ["", ...formatStoredQueueTable(queues, width)]) {
        printEscaped(line);
      }
    });
}

/** Lists the cursors and queues of a log, of a topic, or of the cluster. */
async function listCursors(
  client: ProglogClient,
  { log, topic }: {
    readonly log?: string | undefined;
    readonly topic?: string | undefined;
  },
): Promise<{ cursors: CursorInfo[]; queues: QueueInfo[] }> {
  const list = async (filter: { readonly log?: string }) => ({
    cursors: await Array.fromAsync(client.cursors.list(filter)),
    queues: await listQueues(client, filter),
  });
  if (topic !== undefined) {
    const select = await selectByTopic(client, topic);
    const { cursors, queues } = await list({});
    return { cursors: select(cursors), queues: select(queues) };
  }
  if (log === undefined) return await list({});
  const advice = { log, command: `proglog groups list --topic ${log}` };
  return await withTopicWarning(client, advice, () => list({ log }));
}

function resetCommand(): AnyCommand {
  const command = defineChangeCommand("reset", {
    summary: "move a cursor forward or back; its consumers continue from there",
    examples: ["proglog cursors reset billing --to earliest --dry-run"],
  });
  return addOptions(command, resetPositionOptions()).action(
    (cursor, values, cmd) =>
      changeCursor(cmd, moveCursor(cursor, readResetPosition(cmd)), values),
  );
}

function deleteCommand(): AnyCommand {
  return defineChangeCommand("delete", {
    summary: "delete a cursor",
    examples: ["proglog cursors delete billing --dry-run"],
  }).action((cursor, values, cmd) =>
    changeCursor(cmd, deleteCursor(cursor), values)
  );
}

/** A change to the cursor of one name in any log. */
interface CursorChange {
  readonly cursor: string;
  readonly verb: string;
  apply(client: ProglogClient, log: string, mode: ChangeMode): Promise<Plan>;
}

/** Returns the change that moves a cursor to a position, or by a distance. */
export function moveCursor(
  cursor: string,
  position: ReturnType<typeof readResetPosition>,
): CursorChange {
  return {
    cursor,
    verb: "move",
    apply: ({ cursors }, log, mode) =>
      "by" in position
        ? cursors.shift({ log, cursor, ...position }, mode)
        : cursors.reset({ log, cursor, ...position }, mode),
  };
}

/** Returns the change that deletes a cursor. */
export function deleteCursor(cursor: string): CursorChange {
  return {
    cursor,
    verb: "delete",
    apply: ({ cursors }, log, mode) => cursors.delete({ log, cursor }, mode),
  };
}

/** Declares a subcommand that changes a cursor in a log or in a topic. */
function defineChangeCommand(
  name: string,
  help: Parameters<typeof defineCommand>[1],
) {
  const command = defineCommand(name, help)
    .argument("<cursor>", "name of the cursor");
  return addPlanOptions(addClientOptions(command))
    .option("--log <name>", "log of the cursor", "default")
    .addOption(
      topicOption("change the cursor in all partitions of this topic"),
    );
}

/** Confirms a change to a cursor, applies it, and prints its plan. */
export async function changeCursor(
  cmd: PlanCommand,
  { cursor, verb, apply }: CursorChange,
  { log = "", topic, partitions, isQueue = false }: {
    readonly log?: string;
    readonly topic?: string | undefined;
    readonly partitions?: readonly number[] | undefined;
    readonly isQueue?: boolean;
  },
): Promise<void> {
  const usesStoredNames = isReplaced(cmd);
  const change = (client: ProglogClient, execution: Execution) => {
    const applyTo = (log: string, { step }: Execution) =>
      step<Plan>(`partition ${log}`, (mode) => apply(client, log, mode));
    if (topic === undefined) return applyTo(log, execution);
    const title = usesStoredNames
      ? `cursor ${cursor} of topic ${topic}`
      : describeReader(topic, cursor, { isQueue });
    const request = { topic, partitions, cursor, title, verb, apply: applyTo };
    return changeTopicCursor(client, request, execution);
  };
  const execution = await confirmPlan(cmd, change);
  const options = readClientOptions(cmd);
  const advice = {
    log: topic === undefined ? log : undefined,
    command: formatCommand(`groups ${cmd.name()}`, [cursor], {
      kind: "cursor",
      topic: log,
    }),
  };
  const plan = await withClient(
    options,
    (client) =>
      withTopicWarning(client, advice, () => change(client, execution)),
  );
  printPlan(plan, { ...options, usesStoredNames });
}

/** Describes the reader that a cursor belongs to, such as "group billing of topic orders". */
function describeReader(
  topic: string,
  cursor: string,
  { isQueue }: { readonly isQueue: boolean },
): string {
  return isQueue
    ? describeTopicQueue(topic, cursor)
    : `${describeCursor(cursor)} of topic ${topic}`;
}

/** Formats the cursors of one partition of a topic as a table that fits in `width` columns. */
export function formatReaderTable(
  cursors: readonly CursorInfo[],
  { topic, width }: { readonly topic: string; readonly width: number },
): string[] {
  if (cursors.length === 0) return ["no readers"];
  const rows = cursors.map((info) => [
    formatReaderName(info.cursor, topic),
    ...toPositionCells(info),
  ]);
  return formatTable([["READER", ...POSITION_HEADINGS, "HELD BY"], ...rows], {
    width,
    optional: ["BYTES", "HELD BY", "NEXT", "BEHIND", "LOSS IN"],
  });
}

const POSITION_HEADINGS = ["NEXT", "LAG", "BYTES", "BEHIND", "LOSS IN"];

/** Formats cursors as a table that fits in `width` columns. */
export function formatCursorTable(
  cursors: readonly CursorInfo[],
  width: number,
): string[] {
  if (cursors.length === 0) return ["no cursors"];
  const headings = ["LOG", "CURSOR", ...POSITION_HEADINGS, "READER"];
  const optional = ["BYTES", "READER", "NEXT", "BEHIND", "LOG", "LOSS IN"];
  const rows = cursors.map((
    info,
  ) => [info.log, info.cursor, ...toPositionCells(info)]);
  return formatTable([headings, ...rows], { width, optional });
}

function toPositionCells(info: CursorInfo): string[] {
  const { lagRecords, lostRecords, timeToLossMs, holder, waiting } = info;
  const lostNote = lostRecords > 0 ? ` (${lostRecords} lost)` : "";
  const waitingNote = waiting > 0 ? ` (${waiting} waiting)` : "";
  return [
    String(info.nextOffset),
    `${lagRecords}${lostNote}`,
    formatSize(info.lagBytes),
    formatLagAge(info),
    timeToLossMs === undefined ? "-" : formatDuration(timeToLossMs),
    `${holder ?? "-"}${waitingNote}`,
  ];
}

/** Returns the fields of a cursor for `--json`. */
export function cursorToJson(info: CursorInfo) {
  return {
    log: info.log,
    cursor: info.cursor,
    next_offset: info.nextOffset,
    epoch: info.epoch,
    holder: info.holder ?? null,
    waiting: info.waiting,
    hold_bytes_max: info.holdBytesMax,
    committed_ms: info.committedMs ?? null,
    lag_records: info.lagRecords,
    lag_bytes: info.lagBytes,
    lag_ms: info.lagMs,
    time_to_loss_ms: info.timeToLossMs ?? null,
    lost_records: info.lostRecords,
  };
}
