/**
 * Collects and compares the public surface of a proglog version: commands,
 * flags, JSON keys, metrics and HTTP responses. types_test.ts checks the exports.
 *
 * Each line of a surface file has the form "item = description | owners", as in
 * "flag --follow = a switch; off | proglog consume".
 */
import { join } from "node:path";
import type { Cluster, ClusterOptions } from "../../e2e/support/cluster.ts";
import { collectHttpSurface } from "./http_surface.ts";
import { runJsonCommands } from "./json_commands.ts";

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

/** The options of the cluster. Its long election timeout keeps the leader on a busy machine. */
export const SURFACE_CLUSTER: ClusterOptions = {
  hasKafka: true,
  args: () => ["--election-timeout", "5s"],
};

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

/** Collects the surface of a cluster, and of a release's CLI or else the current one. */
export async function collectSurface(
  cluster: Cluster,
  release?: { readonly sources: string; readonly program: readonly string[] },
): Promise<SurfaceEntry[]> {
  return [
    ...await collectStaticSurface(release?.sources ?? CURRENT_SOURCES),
    ...collectJsonKeys(await runJsonCommands(cluster, release ?? {})),
    ...await collectAgentSurface(cluster),
  ];
}

/**
 * Collects the HTTP surface from the leader, because some metrics exist only
 * there.
 */
async function collectAgentSurface(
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

/** Collects commands and flags. The directories are fixed, because defaults contain them. */
async function collectStaticSurface(sources: string): Promise<SurfaceEntry[]> {
  const main = join(import.meta.dirname ?? ".", "static_surface_main.ts");
  const { stdout } = await new Deno.Command(Deno.execPath(), {
    args: ["run", "-A", "--quiet", "--no-check", main, sources],
    env: { CONFIG_DIR: "/etc/proglog", XDG_STATE_HOME: "/var/lib" },
    stderr: "inherit",
  }).output();
  return JSON.parse(new TextDecoder().decode(stdout));
}

/**
 * Matches JSON keys that depend on the cluster's history and so are not
 * compared.
 */
const HISTORY_DEPENDENT_KEYS =
  /(explanations|events|findings|failed_checks)\[\]|\.tags\./;

/** Returns the keys and value types of all JSON output. */
function collectJsonKeys(
  outputs: readonly [string, unknown][],
): SurfaceEntry[] {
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
  for (const [command, output] of outputs) {
    add(`proglog ${command} --json\n`, output);
  }
  return [...types].flatMap(([path, found]): SurfaceEntry[] => {
    const [owner = "", key = ""] = path.split("\n");
    const item = key === "" ? "output" : `key ${key.replace(/^\./, "")}`;
    // The keys of an object imply the object.
    return HISTORY_DEPENDENT_KEYS.test(item) || found.has("object")
      ? []
      : [[owner, item, formatTypes(found)]];
  });
}

function formatTypes(found: ReadonlySet<string>): string {
  const types = [...found].filter((type) => type !== "null").sort();
  return types.length === 0 ? "null" : types.join(" or ");
}
