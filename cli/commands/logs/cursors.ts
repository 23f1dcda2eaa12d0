/**
 * `proglog cursors`: lists cursors with their lag and the time until retention
 * deletes unread records, and resets or deletes cursors.
 */
import { formatDuration, formatSize } from "../../../core/text/units.ts";
import type { AnyCommand } from "../../options/commander.ts";
import type { CursorInfo, CursorPosition } from "../../../net/client/mod.ts";
import { withClient } from "../../shared/connection.ts";
import { parseStartPosition } from "../records/consume.ts";
import {
  addClientOptions,
  defineCommand,
  readClientOptions,
  valueOption,
} from "../../options/options.ts";
import { outputWidth } from "../../../net/os/terminal.ts";
import { printEscaped, printJson } from "../../terminal/output.ts";
import {
  addPlanOptions,
  confirmPlan,
  printPlan,
  readMode,
} from "../../shared/plan.ts";
import {
  formatQueueTable,
  listQueues,
  queueToJson,
} from "../../shared/queue_table.ts";
import { formatTable } from "../../text/table.ts";

/** Creates the `proglog cursors` command. */
export function cursorsCommand(): AnyCommand {
  return defineCommand("cursors", {
    summary:
      "list, reset and delete cursors: the stored positions of consumers",
    examples: [
      "proglog cursors",
      "proglog cursors reset billing --to -100 --dry-run",
    ],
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
    .action(async (_, cmd) => {
      const options = readClientOptions(cmd);
      const log = cmd.opts().log;
      const filter = log === undefined ? {} : { log };
      const { cursors, queues } = await withClient(options, async (client) => ({
        cursors: await Array.fromAsync(client.cursors.list(filter)),
        queues: await listQueues(client, filter),
      }));
      if (options.json) {
        return printJson({
          cursors: cursors.map(cursorToJson),
          queues: queues.map(queueToJson),
        });
      }
      const width = outputWidth();
      for (const line of formatCursorTable(cursors, width)) printEscaped(line);
      if (queues.length === 0) return;
      for (const line of ["", ...formatQueueTable(queues, width)]) {
        printEscaped(line);
      }
    });
}

function resetCommand(): AnyCommand {
  const command = defineCommand("reset", {
    summary: "move a cursor forward or back; its consumers continue from there",
    examples: [
      "proglog cursors reset billing --to earliest --dry-run",
      "proglog cursors reset billing --to 2026-01-31T08:00:00Z",
    ],
  }).argument("<cursor>", "name of the cursor");
  return addPlanOptions(addClientOptions(command))
    .option("--log <name>", "log of the cursor", "default")
    .addOption(
      valueOption(
        "--to <position>",
        "new position: an offset, earliest, latest, -N for the last N records, or @TIME such as @1h or @2026-01-31",
        parseStartPosition,
      ).makeOptionMandatory(),
    )
    .action(async (cursor: string, _, cmd) => {
      const options = readClientOptions(cmd);
      const { log, to } = cmd.opts();
      const position: CursorPosition = to;
      const mode = readMode(cmd);
      const request = { log, cursor, ...position };
      await confirmPlan(
        cmd,
        ({ cursors }) => cursors.reset(request, "dry_run"),
      );
      const plan = await withClient(
        options,
        (client) => client.cursors.reset(request, mode),
      );
      printPlan(plan, options);
    });
}

function deleteCommand(): AnyCommand {
  const command = defineCommand("delete", {
    summary: "delete a cursor",
    examples: ["proglog cursors delete billing --dry-run"],
  }).argument("<cursor>", "name of the cursor");
  return addPlanOptions(addClientOptions(command))
    .option("--log <name>", "log of the cursor", "default")
    .action(async (cursor: string, _, cmd) => {
      const options = readClientOptions(cmd);
      const request = { log: cmd.opts().log, cursor };
      const mode = readMode(cmd);
      await confirmPlan(
        cmd,
        ({ cursors }) => cursors.delete(request, "dry_run"),
      );
      const plan = await withClient(
        options,
        (client) => client.cursors.delete(request, mode),
      );
      printPlan(plan, options);
    });
}

/** Formats cursors as a table that fits in `width` columns. */
export function formatCursorTable(
  cursors: readonly CursorInfo[],
  width: number,
): string[] {
  if (cursors.length === 0) return ["no cursors"];
  const headings = [
    "LOG",
    "CURSOR",
    "NEXT",
    "LAG",
    "BYTES",
    "BEHIND",
    "LOSS IN",
    "READER",
  ];
  const optional = ["BYTES", "READER", "NEXT", "BEHIND", "LOG", "LOSS IN"];
  return formatTable([headings, ...cursors.map(toRow)], {
    width,
    optional,
  });
}

function toRow(info: CursorInfo): string[] {
  const { lagRecords, lostRecords, timeToLossMs, holder, waiting } = info;
  const lostNote = lostRecords > 0 ? ` (${lostRecords} lost)` : "";
  const waitingNote = waiting > 0 ? ` (${waiting} waiting)` : "";
  return [
    info.log,
    info.cursor,
    String(info.nextOffset),
    `${lagRecords}${lostNote}`,
    formatSize(info.lagBytes),
    lagRecords === 0 ? "-" : formatDuration(info.lagMs),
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
