/**
 * `proglog feature-level`: shows, pins and unpins the feature level of the
 * cluster. The level rises when a newer feature is first used, and determines
 * the oldest version that can run the cluster. A pin keeps it from rising.
 */
import type { AnyCommand } from "../../options/commander.ts";
import { isProglogError, ProglogError } from "../../../core/errors.ts";
import type { FeatureLevel, ProglogClient } from "../../../net/client/mod.ts";
import { takeClusterSnapshot } from "../monitor/cluster_snapshot.ts";
import { withClient } from "../../shared/connection.ts";
import {
  featureLevelToJson,
  formatFeatureLevel,
} from "../../shared/feature_level_text.ts";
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

/** Creates the `proglog feature-level` command. */
export function featureLevelCommand(): AnyCommand {
  const showCommand = defineCommand("show", {
    summary: "show the level, the pin, and the level that each node supports",
    examples: ["proglog feature-level show --json"],
  });
  const pinCommand = defineCommand("pin", {
    summary: "reject features above a level, so that rollback stays possible",
    examples: ["proglog feature-level pin", "proglog feature-level pin 2"],
  }).argument(
    "[level]",
    "level to pin (default: the current level)",
    parseLevel,
  );
  const unpinCommand = defineCommand("unpin", {
    summary: "allow the level to rise when a new feature is used",
    examples: ["proglog feature-level unpin"],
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
      "show or pin the feature level; it limits how far you can roll back",
    examples: [
      "proglog feature-level",
      "proglog feature-level pin",
      "proglog feature-level unpin",
    ],
  }).addCommand(showCommand, { isDefault: true }).addCommand(pinCommand)
    .addCommand(unpinCommand);
}

async function showLevel(options: ClientOptions): Promise<void> {
  const { featureLevel, nodes } = await takeClusterSnapshot(options);
  if (featureLevel === undefined) {
    throw new ProglogError(
      "not_found",
      "Cannot show the feature level: the agents run a version before 0.3.0",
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
  printLine(`feature level ${formatFeatureLevel(featureLevel)}`);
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
    const featureLevel = await sendRequest(client).catch(rethrowPinError);
    if (options.json) printJson(featureLevelToJson(featureLevel));
    else printLine(`feature level ${formatFeatureLevel(featureLevel)}`);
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
 * Rethrows an error, with a clearer message if the leader does not support
 * pins.
 */
function rethrowPinError(cause: unknown): never {
  if (!isProglogError(cause) || cause.details["kind"] !== "older_agent") {
    throw cause;
  }
  throw new ProglogError(
    "not_found",
    "Cannot change the pin: the leader runs a version before 0.3.0",
    { details: { kind: "older_leader" }, cause },
  );
}

function parseLevel(text: string): number {
  return unwrapParsed(parseWholeNumber(text, { min: 1, max: 999 }));
}
