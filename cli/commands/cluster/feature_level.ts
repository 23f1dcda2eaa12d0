/**
 * `proglog cluster feature-level`: shows and pins the feature level of the cluster,
 * which determines the oldest release that can run it, and waits for it to rise.
 */
import type { AnyCommand } from "../../options/commander.ts";
import { ProglogError } from "../../../core/errors.ts";
import type { FeatureLevel, ProglogClient } from "../../../net/client/mod.ts";
import { takeClusterSnapshot } from "../../shared/cluster_snapshot.ts";
import { withClient } from "../../shared/connection.ts";
import {
  featureLevelToJson,
  formatFeatureLevel,
} from "../../shared/feature_level_text.ts";
import { addPlanOptions, readMode } from "../../shared/plan.ts";
import {
  addClientOptions,
  type ClientOptions,
  defineCommand,
  readClientOptions,
  unwrapParsed,
} from "../../options/options.ts";
import { printEscaped, printJson, printLine } from "../../terminal/output.ts";
import { formatTable } from "../../text/table.ts";
import { parseWholeNumber } from "../../text/units.ts";

/** Creates the `proglog cluster feature-level` command. */
export function featureLevelCommand(): AnyCommand {
  const showCommand = defineCommand("show", {
    summary: "show the level, the pin, and the level that each node supports",
    examples: ["proglog cluster feature-level show --json"],
  });
  const pinCommand = defineCommand("pin", {
    summary: "keep agents of a release with a higher level from starting",
    examples: ["proglog cluster feature-level pin"],
  }).argument(
    "[level]",
    "level to pin (default: the current level)",
    parseLevel,
  );
  const unpinCommand = defineCommand("unpin", {
    summary: "remove the pin, to allow an upgrade",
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
      "show or pin the feature level, which decides the releases that can run the cluster",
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
    summary:
      "wait until the leader has raised the level to that of its release",
    examples: ["proglog cluster feature-level raise"],
  }).argument(
    "[level]",
    "fail if the leader's release does not support this level",
    parseLevel,
  );
  return addPlanOptions(addClientOptions(command)).action(
    async (level: number | undefined, _, cmd) => {
      const options = readClientOptions(cmd);
      const mode = readMode(cmd);
      const { featureLevel, previousLevel } = await withClient(
        options,
        (client) => client.raiseFeatureLevel(level, mode),
      );
      printLevel(featureLevel!, options, {
        previous_level: previousLevel,
        done: mode === "do",
      });
    },
  );
}

function printLevel(
  featureLevel: FeatureLevel,
  { json }: ClientOptions,
  jsonFields: object = {},
): void {
  if (json) printJson({ ...featureLevelToJson(featureLevel), ...jsonFields });
  else printEscaped(`feature level ${formatFeatureLevel(featureLevel)}`);
}

async function showLevel(options: ClientOptions): Promise<void> {
  const { featureLevel, nodes } = await takeClusterSnapshot(options);
  if (featureLevel === undefined) {
    throw new ProglogError(
      "unavailable",
      "Cannot show the feature level: no node has reported its status",
    );
  }
  const rows = nodes.map(({ name, status, supportedLevel }) => ({
    name,
    version: status?.version ?? null,
    supported_level: supportedLevel ?? null,
  }));
  printLevel(featureLevel, options, { nodes: rows });
  if (options.json) return;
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
  printLevel(await withClient(options, sendRequest), options);
}

function parseLevel(text: string): number {
  return unwrapParsed(parseWholeNumber(text, { min: 1, max: 999 }));
}
