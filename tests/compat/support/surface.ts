/**
 * Collects and compares the public surface of a proglog version: commands,
 * flags, JSON keys, settings, metrics, HTTP responses and exports.
 *
 * Each line of a surface file has the form "item = description | owners", as in
 * "flag --follow = a switch; off | proglog consume".
 */
import { join } from "node:path";
import type { Cluster } from "../../e2e/support/cluster.ts";
import {
  clusterCommands,
  type CommandResults,
  offlineCommands,
  runAndCheck,
} from "./common_commands.ts";
import { collectHttpSurface } from "./http_surface.ts";
import { runDeno } from "./run_commands.ts";

/**
 * One element of the surface, such as a flag, with the command or endpoint that
 * owns it.
 */
export type SurfaceEntry = readonly [
  owner: string,
  item: string,
  description: string,
];

/** The root of the source tree under test. */
export const CURRENT_SOURCES = join(
  import.meta.dirname ?? ".",
  "..",
  "..",
  "..",
);

/** Returns the path of the file that lists the surface of a release. */
export function surfaceFile(version: string): string {
  return join(import.meta.dirname ?? ".", "..", `surface_${version}.txt`);
}

/**
 * Formats a surface file. Owners of the same item and description share one
 * line.
 */
export function formatSurface(entries: readonly SurfaceEntry[]): string {
  const lines = Map.groupBy(
    entries,
    ([, item, description]) => `${item} = ${description}`,
  );
  return [...lines].map(([line, entries]) => {
    const owner = new Set(entries.map(([owner]) => owner));
    return `${line} | ${[...owner].sort().join(", ")}\n`;
  }).sort().join("");
}

/**
 * The defaults that the files of 0.1.0 and 0.2.0 record as help text, mapped to
 * the values that they have in those releases.
 */
const DESCRIBED_DEFAULTS: ReadonlyMap<string, string> = new Map([
  ["any that is free", "0"],
  ["host name", "$HOSTNAME"],
  ["none", "[]"],
  ["4MiB - 1KiB", `${4 * 1024 * 1024 - 1024}`],
]);

/** Replaces the help text of each default with the value that it describes. */
export function resolveDefaults(
  entries: readonly SurfaceEntry[],
): SurfaceEntry[] {
  return entries.map(([owner, item, description]) => [
    owner,
    item,
    description.replace(
      /(?<=; default ).*/,
      (text) => DESCRIBED_DEFAULTS.get(text) ?? text,
    ),
  ]);
}

/** Returns the recorded surface of a release. */
export function readSurface(version: string): SurfaceEntry[] {
  const entries = parseSurface(Deno.readTextFileSync(surfaceFile(version)));
  const hasHelpText = version === "0.1.0" || version === "0.2.0";
  return hasHelpText ? resolveDefaults(entries) : entries;
}

/** Parses a surface file. */
export function parseSurface(text: string): SurfaceEntry[] {
  return text.trimEnd().split("\n").flatMap((line) => {
    const [, item = "", description = "", owner = ""] =
      /^(.*?) = (.*) \| (.*)$/.exec(line) ??
        [];
    return owner.split(", ").map((
      name,
    ): SurfaceEntry => [name, item, description]);
  });
}

/** Returns a message for each released element that was removed or changed. */
export function findBreakingChanges(
  released: readonly SurfaceEntry[],
  now: readonly SurfaceEntry[],
): string[] {
  const known = new Map(
    now.map(([owner, item, description]) => [`${owner} ${item}`, description]),
  );
  return released.flatMap(([owner, item, description]) => {
    const next = known.get(`${owner} ${item}`);
    if (next === undefined) {
      return [`${owner} has no ${item} any more (${description})`];
    }
    // The type of a null value is unknown, so it matches any type.
    if (next === description || next === "null" || description === "null") {
      return [];
    }
    if (item === "arguments" && isRelaxed(description, next)) return [];
    return [`${owner}: ${item} was "${description}" and is "${next}"`];
  });
}

/**
 * Reports whether argument lists differ only in arguments that became optional, in a last
 * one that became repeatable, or in a first one that is new and optional.
 */
function isRelaxed(released: string, current: string): boolean {
  if (released === "none") return current === "none or one";
  const [before, after] = [released.split(", "), current.split(", ")];
  return before.length === after.length &&
    before.every((arity, index) => {
      const allowed = [arity, arity.replace(/^one /, "none ")];
      const repeatable = index === before.length - 1
        ? allowed.map((text) => text.replace(/ one$/, " more"))
        : [];
      return [...allowed, ...repeatable].includes(after[index]!);
    });
}

/**
 * Collects the whole surface from the CLI in `sources` and a cluster of the
 * same version.
 */
export async function collectSurface(
  cluster: Cluster,
  sources: string,
): Promise<SurfaceEntry[]> {
  const cliSurface = await collectCliSurface(cluster, sources);
  return [...cliSurface, ...await collectAgentSurface(cluster)];
}

/** Reports whether an element belongs to the agent's HTTP surface. */
export function isAgentSurface([, item]: SurfaceEntry): boolean {
  return /^(answer|metric|(header|field|label) )/.test(item);
}

/**
 * Collects the HTTP surface from the leader, because some metrics exist only
 * there.
 */
export async function collectAgentSurface(
  cluster: Cluster,
): Promise<SurfaceEntry[]> {
  const configDirectory = cluster.workspace.path("config");
  for (;;) {
    const name = await cluster.leader();
    const entries = await collectHttpSurface(
      cluster.agent(name),
      configDirectory,
    );
    // Start over if leadership changed during the requests.
    if (await cluster.leader() === name) return entries;
  }
}

/**
 * Collects the surface of the CLI in `sources` by running all common commands.
 */
export async function collectCliSurface(
  { workspace, addresses }: Cluster,
  sources: string,
): Promise<SurfaceEntry[]> {
  const directory = workspace.path(`surface-${crypto.randomUUID()}`);
  await Deno.mkdir(directory);
  const results = [
    ...await runAndCheck(clusterCommands(join(directory, "backup")), {
      sources,
      addresses,
      configDirectory: workspace.path("config"),
    }),
    ...await runAndCheck(offlineCommands(directory), {
      sources,
      configDirectory: directory,
    }),
  ];
  return [
    ...await collectStaticSurface(sources),
    ...collectJsonKeys(results),
    ...collectConfigKeys(results),
  ];
}

/**
 * Collects commands, flags and exports. The directories are fixed, because
 * default values contain them.
 */
async function collectStaticSurface(sources: string): Promise<SurfaceEntry[]> {
  const main = join(import.meta.dirname ?? ".", "static_surface_main.ts");
  const env = { CONFIG_DIR: "/etc/proglog", XDG_STATE_HOME: "/var/lib" };
  return JSON.parse(await runDeno([main, sources], env));
}

/**
 * Matches JSON keys that depend on the cluster's history and so are not
 * compared.
 */
const HISTORY_DEPENDENT_KEYS =
  /(explanations|events|findings|failed_checks)\[\]|labels\.copy/;

/** Returns the keys and value types of all JSON output. */
function collectJsonKeys(results: CommandResults): SurfaceEntry[] {
  const types = new Map<string, Set<string>>();
  const add = (path: string, value: unknown) => {
    const type = Array.isArray(value) ? "array" : typeof value;
    const found = types.get(path) ?? new Set();
    types.set(path, found.add(value === null ? "null" : type));
    if (Array.isArray(value)) {
      for (const item of value) add(`${path}[]`, item);
    } else if (typeof value === "object" && value !== null) {
      for (const [key, item] of Object.entries(value)) {
        add(`${path}.${key}`, item);
      }
    }
  };
  for (const [{ command: verb, args = [] }, { stdout }] of results) {
    if (!args.includes("--json")) continue;
    for (const line of stdout.trim().split("\n")) {
      add(`proglog ${verb} --json\n`, JSON.parse(line));
    }
  }
  return [...types].flatMap(([path, found]): SurfaceEntry[] => {
    const [owner = "", key = ""] = path.split("\n");
    const item = key === "" ? "output" : `key ${key.replace(/^\./, "")}`;
    return HISTORY_DEPENDENT_KEYS.test(item)
      ? []
      : [[owner, item, formatTypes(found)]];
  });
}

function formatTypes(found: ReadonlySet<string>): string {
  const types = [...found].filter((type) => type !== "null").sort();
  return types.length === 0 ? "null" : types.join(" or ");
}

interface Schema {
  readonly type?: string | readonly string[];
  readonly enum?: readonly string[];
  readonly anyOf?: readonly Schema[];
  readonly properties?: Readonly<Record<string, Schema>>;
}

/** Returns the keys of the config file and their allowed values. */
function collectConfigKeys(results: CommandResults): SurfaceEntry[] {
  const [, result] =
    results.find(([{ command: verb }]) => verb === "config schema") ??
      [];
  const { properties = {} }: Schema = JSON.parse(result?.stdout ?? "{}");
  return Object.entries(properties).flatMap(([key, schema]): SurfaceEntry[] => [
    [CONFIG, `setting ${key}`, formatSchemaType(schema)],
    ...schema.enum?.map((
      name,
    ): SurfaceEntry => [CONFIG, `setting ${key}: ${name}`, "a choice"]) ?? [],
  ]);
}

const CONFIG = "the config file";

function formatSchemaType(
  { type = "one of its choices", anyOf }: Schema,
): string {
  if (anyOf !== undefined) return anyOf.map(formatSchemaType).join(", or ");
  return typeof type === "string" ? type : type.join(" or ");
}
