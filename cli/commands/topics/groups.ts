/** `proglog groups`: lists, describes, resets and deletes the consumer groups of Kafka clients. */
import { ProglogError } from "../../../core/errors.ts";
import { PARTITION_COUNT_MAX } from "../../../core/limits.ts";
import { quoteName } from "../../../core/names.ts";
import type {
  GroupFilter,
  Mode,
  ProglogClient,
} from "../../../net/client/mod.ts";
import { outputWidth } from "../../../net/os/terminal.ts";
import {
  addOptions,
  type AnyCommand,
  Command,
  type OptionsOf,
} from "../../options/commander.ts";
import {
  addClientOptions,
  commandLineOnly,
  defineCommand,
  listOption,
  readClientOptions,
  valueOption,
} from "../../options/options.ts";
import { withClient } from "../../shared/connection.ts";
import {
  addPlanOptions,
  confirmChange,
  readMode,
  throwIfRefused,
} from "../../shared/plan.ts";
import { printEscaped, printJson } from "../../terminal/output.ts";
import {
  parseDurationMs,
  parseText,
  parseWholeNumber,
} from "../../text/units.ts";
import {
  readResetPosition,
  resetPositionOptions,
} from "../logs/reset_options.ts";
import {
  formatDeletion,
  formatGroupDetails,
  formatGroupTable,
  formatReset,
  groupSummaryToJson,
  toJson,
} from "./group_output.ts";

/** Creates the `proglog groups` command. */
export function groupsCommand(): AnyCommand {
  return defineCommand("groups", {
    summary: "list, reset and delete the consumer groups of Kafka clients",
    examples: ["proglog groups", "proglog groups describe billing"],
  })
    .addCommand(listCommand(), { isDefault: true })
    .addCommand(describeCommand())
    .addCommand(resetCommand())
    .addCommand(deleteCommand());
}

function listCommand(): AnyCommand {
  const command = defineCommand("list", {
    summary: "list consumer groups with their state and total lag",
    examples: ["proglog groups list --topic orders"],
  });
  return addClientOptions(addOptions(command, filterOptions()))
    .addOption(
      textOption("-t, --topic <name>", "only groups that read this topic"),
    )
    .action(async ({ topic, ...values }, cmd) => {
      const filter = { ...toFilter(values), ...(topic && { topic }) };
      const options = readClientOptions(cmd);
      const groups = await withClient(
        options,
        (client) => Array.fromAsync(client.groups.list(filter)),
      );
      if (options.json) {
        return printJson({ groups: groups.map(groupSummaryToJson) });
      }
      const view = { nowMs: Date.now(), width: outputWidth() };
      formatGroupTable(groups, view).forEach(printEscaped);
    });
}

function describeCommand(): AnyCommand {
  const command = defineCommand("describe", {
    summary: "show the state, members, assignments and lag of a group",
    examples: ["proglog groups describe billing"],
  }).argument("<group>", "name of the group");
  return addClientOptions(command).action(async (name: string, _, cmd) => {
    const options = readClientOptions(cmd);
    const group = await withClient(
      options,
      ({ groups }) => groups.describe(name),
    );
    if (options.json) return printJson(toJson(group));
    const view = { nowMs: Date.now(), width: outputWidth() };
    formatGroupDetails(group, view).forEach(printEscaped);
  });
}

function resetCommand(): AnyCommand {
  const command = defineCommand("reset", {
    summary: "move the offsets of a group that has no members",
    examples: [
      "proglog groups reset billing --to earliest --dry-run",
      "proglog groups reset billing --topic orders --to @1h",
      "proglog groups reset billing --topic orders --partition 3 --to 1042",
      "proglog groups reset billing -t orders -p 3 --by 1",
    ],
  }).argument("<group>", "name of the group");
  return addPlanOptions(addClientOptions(addOptions(command, resetOptions())))
    .action(async (name, { topic, partition }, cmd) => {
      const request = {
        ...readResetPosition(cmd),
        ...(topic !== undefined && { topics: topic }),
        ...(partition !== undefined && { partitions: partition }),
      };
      const reset = ({ groups }: ProglogClient, mode: Mode) =>
        "by" in request
          ? groups.shift(name, request, mode)
          : groups.reset(name, request, mode);
      await confirmChange(cmd, async (client) => {
        const result = await reset(client, "dry_run");
        // Like that of a cursor, a rewind only repeats records.
        if (result.plan.refusal || result.skippedRecords === 0) return [];
        return [...formatReset(result), `Reset group ${quoteName(name)}?`];
      });
      const options = readClientOptions(cmd);
      const result = await withClient(
        options,
        (client) => reset(client, readMode(cmd)),
      );
      const { plan, ...effect } = result;
      const { done, refusal, remarks } = plan;
      if (!options.json) formatReset(result).forEach(printEscaped);
      else printJson(toJson({ name, done, refusal, remarks, ...effect }));
      throwIfRefused(plan);
    });
}

function resetOptions() {
  const range = { min: 0, max: PARTITION_COUNT_MAX - 1 };
  return resetPositionOptions()
    .addOption(commandLineOnly(listOption(
      "-t, --topic <name>",
      "move the offsets in this topic; by default, in all in which the group has one",
      parseText,
    )))
    .addOption(commandLineOnly(listOption(
      "-p, --partition <number>",
      "move only this partition of --topic",
      (text) => parseWholeNumber(text, range),
    )));
}

function deleteCommand(): AnyCommand {
  const command = defineCommand("delete", {
    summary: "delete groups that have no members, with their offsets",
    examples: [
      "proglog groups delete billing",
      "proglog groups delete --prefix console-consumer- --idle 1d --dry-run",
    ],
  }).argument("[group...]", "names of the groups");
  return addPlanOptions(addClientOptions(addOptions(command, filterOptions())))
    .action(async (names, values, cmd) => {
      const filter = { ...toFilter(values), ...names.length > 0 && { names } };
      if (Object.keys(filter).length === 0) {
        cmd.error("specify a group, --prefix, --owner or --idle");
      }
      await confirmChange(cmd, async ({ groups }) => {
        const result = await groups.delete(filter, "dry_run");
        if (result.deletedCount === 0) return [];
        return [...formatDeletion(result, { done: false }), "Delete?"];
      });
      const options = readClientOptions(cmd);
      const result = await withClient(
        options,
        ({ groups }) => groups.delete(filter, readMode(cmd)),
      );
      const done = !values.dryRun;
      if (options.json) printJson(toJson({ done, ...result }));
      else formatDeletion(result, { done }).forEach(printEscaped);
      const [active] = result.active;
      if (names.length === 0 || active === undefined) return;
      throw new ProglogError(
        "conflict",
        `Cannot delete consumer group ${
          quoteName(active)
        }: it has members; stop its consumers first`,
      );
    });
}

function filterOptions() {
  return new Command()
    .addOption(
      textOption("--prefix <text>", "only groups whose names start with this"),
    )
    .addOption(textOption("--owner <subject>", "only groups of this subject"))
    .addOption(commandLineOnly(valueOption(
      "--idle <duration>",
      "only groups that have had no members and no commits for this long",
      parseDurationMs,
    )));
}

function toFilter(
  { prefix, owner, idle }: OptionsOf<typeof filterOptions>,
): GroupFilter {
  return {
    ...(prefix !== undefined && { prefix }),
    ...(owner !== undefined && { owner }),
    // In a filter, 0 would mean that the group need not be idle.
    ...(idle !== undefined && { idleMs: Math.max(1, idle) }),
  };
}

function textOption<Flags extends string>(flags: Flags, description: string) {
  return commandLineOnly(valueOption(flags, description, parseText));
}
