/**
 * `proglog cluster feature-level`: shows, pins, unpins and raises the feature level of
 * the cluster. The level rises when a newer feature is first used, and determines
 * the oldest version that can run the cluster. A pin keeps it from rising.
 */
import type { AnyCommand } from "../../options/commander.ts";
import { isProglogError, ProglogError } from "../../../core/errors.ts";
import type {
  FeatureLevel,
  Mode,
  ProglogClient,
  RaiseFeatureLevelResponse,
} from "../../../net/client/mod.ts";
import { takeClusterSnapshot } from "../../shared/cluster_snapshot.ts";
import { withClient } from "../../shared/connection.ts";
import {
  featureLevelToJson,
  formatFeatureLevel,
} from "../../shared/feature_level_text.ts";
import {
  addPlanOptions,
  type ConfirmablePlan,
  confirmPlan,
  formatPlan,
  readMode,
} from "../../shared/plan.ts";
import {
  addClientOptions,
  type ClientOptions,
  defineCommand,
  readClientOptions,
  unwrapParsed,
} from "../../options/options.ts";
import {
  printEscaped,
  printJson,
  printLine,
  printNotice,
} from "../../terminal/output.ts";
import { formatTable } from "../../text/table.ts";
import { parseWholeNumber } from "../../text/units.ts";

/** Creates the `proglog cluster feature-level` command. */
export function featureLevelCommand(): AnyCommand {
  const showCommand = defineCommand("show", {
    summary: "show the level, the pin, and the level that each node supports",
    examples: ["proglog cluster feature-level show --json"],
  });
  const pinCommand = defineCommand("pin", {
    summary: "reject features above a level, so that rollback stays possible",
    examples: [
      "proglog cluster feature-level pin",
      "proglog cluster feature-level pin 2",
    ],
  }).argument(
    "[level]",
    "level to pin (default: the current level)",
    parseLevel,
  );
  const unpinCommand = defineCommand("unpin", {
    summary: "allow the level to rise when a new feature is used",
    examples: ["proglog cluster feature-level unpin"],
  });
  addClientOptions(showCommand).action((_, cmd) =>
    showLevel(readClientOptions(cmd))
  );
  addClientOptions(pinCommand).action((
    level: number | undefined,
    _,
    cmd,
  ) =>
    changePin(readClientOptions(cmd), (client) => client.pinFeatureLevel(level))
  );
  addClientOptions(unpinCommand).action((_, cmd) =>
    changePin(readClientOptions(cmd), (client) => client.unpinFeatureLevel())
  );
  return defineCommand("feature-level", {
    summary:
      "show, pin or raise the feature level; it limits how far you can roll back",
    examples: [
      "proglog cluster feature-level",
      "proglog cluster feature-level pin",
      "proglog cluster feature-level unpin",
      "proglog cluster feature-level raise",
    ],
  }).addCommand(showCommand, { isDefault: true }).addCommand(pinCommand)
    .addCommand(unpinCommand).addCommand(raiseCommand());
}

function raiseCommand(): AnyCommand {
  const command = defineCommand("raise", {
    summary: "raise the level now; this ends rollback to older versions",
    examples: [
      "proglog cluster feature-level raise --dry-run",
      "proglog cluster feature-level raise",
    ],
  }).argument(
    "[level]",
    "level to reach (default: the highest that the leader supports)",
    parseLevel,
  );
  return addPlanOptions(addClientOptions(command)).action(
    async (level: number | undefined, _, cmd) => {
      const options = readClientOptions(cmd);
      const raise = (client: ProglogClient, mode: Mode) =>
        client.raiseFeatureLevel(level, mode)
          .catch(explainOlderLeader("raise the feature level", "0.6.0"));
      await confirmPlan(
        cmd,
        async (client) =>
          toRaisePlan(await raise(client, "dry_run"), "dry_run"),
      );
      const mode = readMode(cmd);
      const response = await withClient(
        options,
        (client) => raise(client, mode),
      );
      printRaise(response, { mode, isJson: options.json });
    },
  );
}

function toRaisePlan(
  { featureLevel, previousLevel }: RaiseFeatureLevelResponse,
  mode: Mode,
): ConfirmablePlan {
  const { level, minVersion } = featureLevel!;
  return {
    change: `raise the feature level from ${previousLevel} to ${level}`,
    done: mode === "do",
    isDestructive: level > previousLevel,
    remarks: [
      `versions before ${minVersion} cannot run a cluster at level ${level}`,
    ],
    refusal: undefined,
    voters: undefined,
    records: 0,
    bytes: 0,
    cursors: [],
    cursorCount: 0,
  };
}

function printRaise(
  response: RaiseFeatureLevelResponse,
  { mode, isJson }: { readonly mode: Mode; readonly isJson: boolean },
): void {
  const { previousLevel } = response;
  const featureLevel = response.featureLevel!;
  if (isJson) {
    printJson({
      ...featureLevelToJson(featureLevel),
      previous_level: previousLevel,
      done: mode === "do",
    });
  } else if (featureLevel.level === previousLevel) {
    printEscaped(
      `the feature level is already ${formatFeatureLevel(featureLevel)}`,
    );
  } else {
    for (const line of formatPlan(toRaisePlan(response, mode))) printLine(line);
  }
}

async function showLevel(options: ClientOptions): Promise<void> {
  const { featureLevel, nodes } = await takeClusterSnapshot(options);
  if (featureLevel === undefined) {
    throw new ProglogError(
      "not_found",
      "Cannot show the feature level: the nodes run a version before 0.3.0",
      { details: { kind: "older_agent" } },
    );
  }
  const rows = nodes.map(({ name, status, supportedLevel }) => ({
    name,
    version: status?.version ?? null,
    supported_level: supportedLevel ?? null,
  }));
  if (options.json) {
    return printJson({ ...featureLevelToJson(featureLevel), nodes: rows });
  }
  printEscaped(`feature level ${formatFeatureLevel(featureLevel)}`);
  printLine("");
  const cells = rows.map((row) =>
    Object.values(row).map((value) => `${value ?? "?"}`)
  );
  for (const line of formatTable([["NODE", "VERSION", "SUPPORTS"], ...cells])) {
    printEscaped(line);
  }
}

async function changePin(
  options: ClientOptions,
  sendRequest: (client: ProglogClient) => Promise<FeatureLevel>,
): Promise<void> {
  await withClient(options, async (client) => {
    const featureLevel = await sendRequest(client).catch(
      explainOlderLeader("change the pin", "0.3.0"),
    );
    if (options.json) printJson(featureLevelToJson(featureLevel));
    else printEscaped(`feature level ${formatFeatureLevel(featureLevel)}`);
    if (featureLevel.pinnedLevel === 1) await warnIfUnenforced(client);
  });
}

/**
 * Warns about nodes that run version 0.2.0. Such a node ignores the pin while
 * it is the leader, and raises the level if a work queue is used.
 */
async function warnIfUnenforced(client: ProglogClient): Promise<void> {
  const names = (await client.members())
    .filter(({ tags }) => tags["version"] === "0.2.0")
    .map(({ name }) => name).sort();
  if (names.length === 0) return;
  printNotice(
    `version 0.2.0 ignores the pin while it is the leader: upgrade ${
      names.join(", ")
    }`,
  );
}

/**
 * Returns a function that rethrows an error, with a clearer message if the
 * leader lacks the call, which `version` added.
 */
function explainOlderLeader(
  action: string,
  version: string,
): (cause: unknown) => never {
  return (cause) => {
    if (!isProglogError(cause) || cause.details["kind"] !== "older_agent") {
      throw cause;
    }
    throw new ProglogError(
      "not_found",
      `Cannot ${action}: the leader runs a version before ${version}`,
      { details: { kind: "older_leader" }, cause },
    );
  };
}

function parseLevel(text: string): number {
  return unwrapParsed(parseWholeNumber(text, { min: 1, max: 999 }));
}
