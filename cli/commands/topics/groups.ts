/** `proglog groups`: lists, describes, configures, resets and deletes consumer groups, cursors and queues. */
import { isProglogError, ProglogError } from "../../../core/errors.ts";
import { quoteName } from "../../../core/names.ts";
import type {
  DeletedGroups,
  GroupFilter,
  GroupResetResult,
  ProglogClient,
} from "../../../net/client/mod.ts";
import { toCursorName } from "../../../net/group_cursor_names.ts";
import { outputWidth } from "../../../net/os/terminal.ts";
import {
  addOptions,
  type AnyCommand,
  Command,
  Option,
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
import { parsePartition } from "../../shared/topic_option.ts";
import { withClient } from "../../shared/connection.ts";
import { warnOfIncompleteRestores } from "../../shared/incomplete_restores.ts";
import {
  toReaderPermissions,
  toViewPermission,
  warnIfFiltered,
} from "../../shared/filtered_listing.ts";
import {
  addDryRunOption,
  addPlanOptions,
  confirmChange,
  readMode,
  throwIfRefused,
} from "../../shared/plan.ts";
import { printEscaped, printJson } from "../../terminal/output.ts";
import { parseDurationMs, parseKeyValue, parseText } from "../../text/units.ts";
import { changeCursor, deleteCursor, moveCursor } from "./cursor_changes.ts";
import { readResetPosition, resetPositionOptions } from "./reset_options.ts";
import {
  formatDeletion,
  formatGroupDetails,
  formatGroupTable,
  formatName,
  formatReset,
  groupSummaryToJson,
  toJson,
} from "./group_output.ts";
import { copyOffsets } from "./copy_offsets.ts";
import {
  findChangedReader,
  findCursorReader,
  listReadersBesides,
  listReadersByTitle,
  type Reader,
  type ReaderFilter,
} from "./readers.ts";
import { formatConfigs } from "./topic_output.ts";
import { checkAges, readClusterTimeMs } from "../../shared/cluster_time.ts";
import { boundGroupAges } from "../../shared/skewed_ages.ts";
import type { Execution } from "../../shared/execution.ts";

/** Creates the `proglog groups` command. */
export function groupsCommand(): AnyCommand {
  return defineCommand("groups", {
    summary: "list, reset and delete readers: groups, cursors and queues",
    examples: ["proglog groups", "proglog groups describe billing"],
  })
    .addCommand(listCommand(), { isDefault: true })
    .addCommand(describeCommand())
    .addCommand(setCommand())
    .addCommand(resetCommand())
    .addCommand(deleteCommand());
}

function listCommand(): AnyCommand {
  const command = defineCommand("list", {
    summary:
      "list groups, share groups, cursors and queues with their total lag",
    examples: ["proglog groups list --topic orders"],
  });
  return addClientOptions(addOptions(command, filterOptions()))
    .addOption(textOption("-t, --topic <name>", "only readers of this topic"))
    .action(async ({ topic, prefix = "", ...values }, cmd) => {
      const filter = toFilter(values);
      const options = readClientOptions(cmd);
      const reported = await withClient(options, async (client) => {
        const groups: Reader[] = await Array.fromAsync(
          client.groups.list({ ...filter, ...(topic && { topic }) }),
        );
        await warnOfIncompleteRestores(client, { name: topic });
        // Only a group has an owner and an idle time.
        if (Object.keys(filter).length > 0) return groups;
        const others = await listReadersBesides(client, groups, { topic });
        return [...groups, ...others];
      }).then((all) =>
        all.filter((it) =>
          it.name.startsWith(prefix) || formatName(it).startsWith(prefix)
        )
      );
      await warnIfFiltered(options, [
        toViewPermission("group", prefix),
        ...toReaderPermissions(["cursor", "queue"], topic),
      ]);
      const skewMs = await checkAges(options, reported.map(({ lag }) => lag));
      const readers = reported.map((it) => boundGroupAges(it, skewMs));
      if (options.json) {
        const list = (kind: Reader["kind"]) =>
          readers.filter((it) => it.kind === kind).map(groupSummaryToJson);
        const others = { cursors: list("cursor"), queues: list("queue") };
        return printJson({ groups: list(undefined), ...others });
      }
      const view = {
        nowMs: await readClusterTimeMs(options),
        width: outputWidth(),
      };
      formatGroupTable(readers, view).forEach(printEscaped);
    });
}

function describeCommand(): AnyCommand {
  const command = defineCommand("describe", {
    summary: "show the state, members, assignments and lag of a reader",
    examples: ["proglog groups describe billing"],
  }).argument("<group>", "name of the group, cursor or queue")
    .addOption(textOption("-t, --topic <name>", "topic of the cursor or queue"))
    .addOption(kindOption());
  return addClientOptions(command).action(async (name, values, cmd) => {
    const options = readClientOptions(cmd);
    const reported = await withClient(
      options,
      (client) => describeReader(client, name, values),
    );
    const skewMs = await checkAges(options, [reported.lag]);
    const group = boundGroupAges(reported, skewMs);
    if (values.topic !== undefined && !("kind" in group)) {
      cmd.error("--topic has no effect on a consumer group: omit it");
    }
    if (options.json) return printJson(toJson(group));
    const view = {
      nowMs: await readClusterTimeMs(options),
      width: outputWidth(),
    };
    formatGroupDetails(group, view).forEach(printEscaped);
  });
}

/** Returns the reader that has a name, or that the list shows under that name. */
async function describeReader(
  client: ProglogClient,
  name: string,
  filter: ReaderFilter,
): Promise<Reader> {
  const reader = await findCursorReader(client, name, {
    ...filter,
    acceptsTitle: true,
  });
  try {
    return reader ?? await client.groups.describe(name);
  } catch (error) {
    if (!isProglogError(error, "not_found")) throw error;
    const readers = await listReadersByTitle(client, filter, name);
    if (readers.length !== 1) throw error;
    return readers[0]!;
  }
}

function setCommand(): AnyCommand {
  const command = defineCommand("set", {
    summary: "change the settings of a consumer group or a share group",
    examples: ["proglog groups set mailers proglog.retry.backoff.ms=1000"],
  }).argument("<group>", "name of the group, which need not exist")
    .argument("<setting...>", "KEY=VALUE; an empty value restores the default");
  return addDryRunOption(addClientOptions(command))
    .action(async (name, texts, _, cmd) => {
      const changes = Object.fromEntries(texts.map((text) => {
        const pair = parseKeyValue(text);
        return pair.ok ? pair.value : cmd.error(pair.message);
      }));
      const options = readClientOptions(cmd);
      const mode = readMode(cmd);
      const { before, configs } = await withClient(
        options,
        async ({ groups }) => ({
          // Unlike a description, this needs no other permission and no existing group.
          before: options.json ? {} : await groups.set(name, {}, "dry_run"),
          configs: await groups.set(name, changes, mode),
        }),
      );
      const done = mode === "do";
      if (options.json) return printJson({ name, done, configs });
      const isUnchanged = Object.keys({ ...before, ...configs })
        .every((key) => before[key] === configs[key]);
      const verb = isUnchanged
        ? `${done ? "did" : "would"} not need to change`
        : done
        ? "changed"
        : "would change";
      printEscaped(`${verb} group ${quoteName(name)}`);
      formatConfigs({ configs }).forEach(printEscaped);
    });
}

function resetCommand(): AnyCommand {
  const command = defineCommand("reset", {
    summary: "move a cursor, a queue, or a group that has no members",
    examples: [
      "proglog groups reset billing --to earliest --dry-run",
      "proglog groups reset billing --topic orders --to @1h",
      "proglog groups reset billing --topic orders --partition 3 --to 1042",
      "proglog groups reset billing -t orders -p 3 --by 1",
      "proglog groups reset billing-v2 --from billing",
    ],
  }).argument("<group>", "name of the group, cursor or queue");
  return addPlanOptions(addClientOptions(addOptions(command, resetOptions())))
    .action(async (name, values, cmd) => {
      const { topic, partition, from } = values;
      const options = readClientOptions(cmd);
      const position = from === undefined ? readResetPosition(cmd) : { from };
      if (!("from" in position)) {
        const reader = await withClient(
          options,
          (client) =>
            findChangedReader(client, name, { kind: values.kind, topic }),
        );
        const target = reader &&
          { ...toTarget(reader), ...partition && { partitions: partition } };
        if (target) {
          return await changeCursor(
            cmd,
            moveCursor(reader.name, position),
            target,
          );
        }
      }
      const request = {
        ...position,
        ...(topic !== undefined && { topics: topic }),
        ...(partition !== undefined && { partitions: partition }),
      };
      const reset = (client: ProglogClient, execution: Execution) => {
        if ("from" in request) {
          return copyOffsets(
            client,
            { ...values, name, from: request.from },
            execution,
          );
        }
        return execution.step<GroupResetResult>(
          `group ${name}`,
          (mode) =>
            "by" in request
              ? client.groups.shift(name, request, mode)
              : client.groups.reset(name, request, mode),
        );
      };
      const execution = await confirmChange(cmd, async (client, previews) => {
        const result = await reset(client, previews);
        // Like that of a cursor, a rewind only repeats records.
        if (result.plan.refusal || result.skippedRecords === 0) return [];
        return [...formatReset(result), `Reset group ${quoteName(name)}?`];
      });
      const result = await withClient(
        options,
        (client) => reset(client, execution),
      );
      const { plan, ...effect } = result;
      const { done, refusal, remarks } = plan;
      if (!options.json) formatReset(result).forEach(printEscaped);
      else printJson(toJson({ name, done, refusal, remarks, ...effect }));
      throwIfRefused(plan);
    });
}

function resetOptions() {
  const help =
    "copy the offsets of this group or cursor; a missing reader gets its kind";
  return resetPositionOptions()
    .addOption(textOption("--from <name>", help).conflicts(["to", "by"]))
    .addOption(kindOption())
    .addOption(commandLineOnly(listOption(
      "-t, --topic <name>",
      "move the offsets in this topic; by default, in all in which the reader has one; if no reader has the name, a group is created",
      parseText,
    )))
    .addOption(partitionsOption("move only this partition of --topic"));
}

function partitionsOption(description: string) {
  return commandLineOnly(
    listOption("-p, --partition <number>", description, parsePartition),
  );
}

function deleteCommand(): AnyCommand {
  const command = defineCommand("delete", {
    summary: "delete groups that have no members, or one cursor or queue",
    examples: [
      "proglog groups delete billing",
      "proglog groups delete --prefix console-consumer- --idle 1d --dry-run",
    ],
  }).argument("[group...]", "names of groups, or of one cursor or queue")
    .addOption(textOption("-t, --topic <name>", "only offsets in this topic"))
    .addOption(partitionsOption("only the offset in this partition of --topic"))
    .addOption(kindOption());
  return addPlanOptions(addClientOptions(addOptions(command, filterOptions())))
    .action(async (names, values, cmd) => {
      const filter = { ...toFilter(values), ...names.length > 0 && { names } };
      if (Object.keys(filter).length === 0) {
        cmd.error("specify a group, --prefix, --owner or --idle");
      }
      const options = readClientOptions(cmd);
      const { kind = "group", topic, partition } = values;
      if (partition !== undefined && topic === undefined) {
        cmd.error("--partition requires --topic");
      }
      if (names.length === 1 && Object.keys(filter).length === 1) {
        const name = names[0]!;
        const reader = await withClient(
          options,
          (client) => findChangedReader(client, name, values),
        );
        const change = deleteCursor(reader?.name ?? toCursorName(name));
        const only = partition && { partitions: partition };
        if (reader) {
          return await changeCursor(cmd, change, {
            ...toTarget(reader),
            ...only,
          });
        }
        if (topic) return await changeCursor(cmd, change, { topic, ...only });
      } else if (topic !== undefined || kind !== "group") {
        cmd.error("--topic and --kind require one name, without other filters");
      }
      if (names.length === 0) {
        const permission = toViewPermission("group", values.prefix);
        await warnIfFiltered(options, [permission], "selection");
      }
      const remove = ({ groups }: ProglogClient, { step }: Execution) =>
        step<DeletedGroups>(
          "the groups",
          (mode) => groups.delete(filter, mode),
        );
      const execution = await confirmChange(cmd, async (client, previews) => {
        const result = await remove(client, previews);
        if (result.deletedCount === 0) return [];
        return [...formatDeletion(result, { done: false }), "Delete?"];
      });
      const { scope: _scope, ...result } = await withClient(
        options,
        (client) => remove(client, execution),
      );
      const done = !values.dryRun;
      if (options.json) printJson(toJson({ done, ...result }));
      else formatDeletion(result, { done }).forEach(printEscaped);
      const [active] = result.active;
      if (names.length === 0 || active === undefined) return;
      throw new ProglogError(
        "conflict",
        `Cannot delete group ${
          quoteName(active)
        }: it has members; stop its consumers first, and wait until they have left or timed out`,
      );
    });
}

function kindOption() {
  const option = new Option(
    "--kind <kind>",
    "only a reader of this kind, if several have the name. With queue, the name may be the queue's topic",
  );
  return commandLineOnly(option.choices(["group", "cursor", "queue"]));
}

/** Returns the topic and the partitions of a cursor or queue. */
function toTarget({ kind, topics: [first] }: Reader) {
  const { topic, partitions } = first!;
  return {
    topic,
    partitions: partitions.map(({ partition }) => partition),
    isQueue: kind === "queue",
  };
}

function filterOptions() {
  return new Command()
    .addOption(
      textOption("--prefix <text>", "only groups whose names start with this"),
    )
    .addOption(textOption("--owner <user>", "only groups of this user"))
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
