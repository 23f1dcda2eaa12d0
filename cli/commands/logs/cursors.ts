/**
 * `proglog cursors`: lists cursors with their lag and the time until retention
 * deletes unread records, and resets or deletes cursors.
 */
import type { AnyCommand } from "../../options/commander.ts";
import type { CursorInfo, CursorPosition } from "../../../net/client/mod.ts";
import { withClient } from "../../shared/connection.ts";
import { parseFrom } from "../records/consume.ts";
import {
  addClientOptions,
  clientOptionsOf,
  valueOption,
  verb,
} from "../../options/options.ts";
import { outputWidth } from "../../../net/os/terminal.ts";
import { printJson, printNames } from "../../terminal/output.ts";
import {
  addPlanOptions,
  askFirst,
  modeOf,
  printPlan,
} from "../../shared/plan.ts";
import { listQueues, queueJson, queueTable } from "../../shared/queue_table.ts";
import { table } from "../../text/table.ts";
import { duration, sizeText } from "../../text/units.ts";

/** Creates the `proglog cursors` command. */
export function cursorsCommand(): AnyCommand {
  return verb("cursors", {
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
  const command = verb("list", {
    summary: "list cursors and work queues, with their lag",
    examples: ["proglog cursors list --log orders/eu"],
  });
  return addClientOptions(command)
    .option("--log <name>", "only cursors of this log")
    .action(async (_, own) => {
      const options = clientOptionsOf(own);
      const log = own.opts().log;
      const only = log === undefined ? {} : { log };
      const { cursors, queues } = await withClient(options, async (client) => ({
        cursors: await Array.fromAsync(client.cursors.list(only)),
        queues: await listQueues(client, only),
      }));
      if (options.json) {
        return printJson({
          cursors: cursors.map(cursorJson),
          queues: queues.map(queueJson),
        });
      }
      const width = outputWidth();
      for (const line of cursorTable(cursors, width)) printNames(line);
      if (queues.length === 0) return;
      for (const line of ["", ...queueTable(queues, width)]) printNames(line);
    });
}

function resetCommand(): AnyCommand {
  const command = verb("reset", {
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
        parseFrom,
      ).makeOptionMandatory(),
    )
    .action(async (cursor: string, _, own) => {
      const options = clientOptionsOf(own);
      const { log, to } = own.opts();
      const place: CursorPosition = to;
      const mode = modeOf(own);
      const request = { log, cursor, ...place };
      await askFirst(own, ({ cursors }) => cursors.reset(request, "dry_run"));
      const plan = await withClient(
        options,
        (client) => client.cursors.reset(request, mode),
      );
      printPlan(plan, options);
    });
}

function deleteCommand(): AnyCommand {
  const command = verb("delete", {
    summary: "delete a cursor",
    examples: ["proglog cursors delete billing --dry-run"],
  }).argument("<cursor>", "name of the cursor");
  return addPlanOptions(addClientOptions(command))
    .option("--log <name>", "log of the cursor", "default")
    .action(async (cursor: string, _, own) => {
      const options = clientOptionsOf(own);
      const request = { log: own.opts().log, cursor };
      const mode = modeOf(own);
      await askFirst(own, ({ cursors }) => cursors.delete(request, "dry_run"));
      const plan = await withClient(
        options,
        (client) => client.cursors.delete(request, mode),
      );
      printPlan(plan, options);
    });
}

/** Formats cursors as a table that fits in `width` columns. */
export function cursorTable(
  cursors: readonly CursorInfo[],
  width: number,
): string[] {
  if (cursors.length === 0) return ["no cursors"];
  const heads = [
    "LOG",
    "CURSOR",
    "NEXT",
    "LAG",
    "BYTES",
    "BEHIND",
    "LOSS IN",
    "READER",
  ];
  const spare = ["BYTES", "READER", "NEXT", "BEHIND", "LOG", "LOSS IN"];
  return table([heads, ...cursors.map(rowOf)], { width, spare });
}

function rowOf(info: CursorInfo): string[] {
  const { lagRecords, lostRecords, timeToLossMs, holder, waiting } = info;
  const lost = lostRecords > 0 ? ` (${lostRecords} lost)` : "";
  const others = waiting > 0 ? ` (${waiting} waiting)` : "";
  return [
    info.log,
    info.cursor,
    String(info.nextOffset),
    `${lagRecords}${lost}`,
    sizeText(info.lagBytes),
    lagRecords === 0 ? "-" : duration(info.lagMs),
    timeToLossMs === undefined ? "-" : duration(timeToLossMs),
    `${holder ?? "-"}${others}`,
  ];
}

/** Returns the fields of a cursor for `--json`. */
export function cursorJson(info: CursorInfo) {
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
