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
  type Answers,
  answersOf,
  everydayVerbs,
  offlineVerbs,
} from "./everyday_verbs.ts";
import { factsOfHttp } from "./http_facts.ts";
import { runDeno } from "./run_verbs.ts";

/**
 * One element of the surface, such as a flag, with the command or endpoint that
 * owns it.
 */
export type Fact = readonly [of: string, what: string, how: string];

/** The root of the source tree under test. */
export const TODAY = join(import.meta.dirname ?? ".", "..", "..", "..");

/** Returns the path of the file that lists the surface of a release. */
export function surfaceFile(version: string): string {
  return join(import.meta.dirname ?? ".", "..", `surface_${version}.txt`);
}

/**
 * Formats a surface file. Owners of the same item and description share one
 * line.
 */
export function surfaceText(facts: readonly Fact[]): string {
  const lines = Map.groupBy(facts, ([, what, how]) => `${what} = ${how}`);
  return [...lines].map(([line, facts]) => {
    const of = new Set(facts.map(([of]) => of));
    return `${line} | ${[...of].sort().join(", ")}\n`;
  }).sort().join("");
}

/** Parses a surface file. */
export function readSurface(text: string): Fact[] {
  return text.trimEnd().split("\n").flatMap((line) => {
    const [, what = "", how = "", of = ""] =
      /^(.*?) = (.*) \| (.*)$/.exec(line) ??
        [];
    return of.split(", ").map((one): Fact => [one, what, how]);
  });
}

/** Returns a message for each released element that was removed or changed. */
export function breaksOf(
  released: readonly Fact[],
  now: readonly Fact[],
): string[] {
  const known = new Map(now.map(([of, what, how]) => [`${of} ${what}`, how]));
  return released.flatMap(([of, what, how]) => {
    const next = known.get(`${of} ${what}`);
    if (next === undefined) return [`${of} has no ${what} any more (${how})`];
    // The type of a null value is unknown, so it matches any type.
    if (next === how || next === "null" || how === "null") return [];
    return [`${of}: ${what} was "${how}" and is "${next}"`];
  });
}

/**
 * Collects the whole surface from the CLI in `sources` and a cluster of the
 * same version.
 */
export async function surfaceOf(
  cluster: Cluster,
  sources: string,
): Promise<Fact[]> {
  const ofProgram = await programFacts(cluster, sources);
  return [...ofProgram, ...await agentFacts(cluster)];
}

/** Reports whether an element belongs to the agent's HTTP surface. */
export function isOfAgents([, what]: Fact): boolean {
  return /^(answer|metric|(header|field|label) )/.test(what);
}

/**
 * Collects the HTTP surface from the leader, because some metrics exist only
 * there.
 */
export async function agentFacts(cluster: Cluster): Promise<Fact[]> {
  const configDirectory = cluster.workspace.path("config");
  for (;;) {
    const name = await cluster.leader();
    const facts = await factsOfHttp(cluster.agent(name), configDirectory);
    // Start over if leadership changed during the requests.
    if (await cluster.leader() === name) return facts;
  }
}

/**
 * Collects the surface of the CLI in `sources` by running all common commands.
 */
export async function programFacts(
  { workspace, addresses }: Cluster,
  sources: string,
): Promise<Fact[]> {
  const directory = workspace.path(`surface-${crypto.randomUUID()}`);
  await Deno.mkdir(directory);
  const answers = [
    ...await answersOf(everydayVerbs(join(directory, "backup")), {
      sources,
      addresses,
      configDirectory: workspace.path("config"),
    }),
    ...await answersOf(offlineVerbs(directory), {
      sources,
      configDirectory: directory,
    }),
  ];
  return [
    ...await commandFacts(sources),
    ...keysOfJson(answers),
    ...keysOfConfig(answers),
  ];
}

/**
 * Collects commands, flags and exports. The directories are fixed, because
 * default values contain them.
 */
async function commandFacts(sources: string): Promise<Fact[]> {
  const main = join(import.meta.dirname ?? ".", "program_facts_main.ts");
  const env = { CONFIG_DIR: "/etc/proglog", XDG_STATE_HOME: "/var/lib" };
  return JSON.parse(await runDeno([main, sources], env));
}

/**
 * Matches JSON keys that depend on the cluster's history and so are not
 * compared.
 */
const OF_HISTORY =
  /(explanations|events|findings|failed_checks)\[\]|labels\.copy/;

/** Returns the keys and value types of all JSON output. */
function keysOfJson(answers: Answers): Fact[] {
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
  for (const [{ verb, args = [] }, { stdout }] of answers) {
    if (!args.includes("--json")) continue;
    for (const line of stdout.trim().split("\n")) {
      add(`proglog ${verb} --json\n`, JSON.parse(line));
    }
  }
  return [...types].flatMap(([path, found]): Fact[] => {
    const [of = "", key = ""] = path.split("\n");
    const what = key === "" ? "output" : `key ${key.replace(/^\./, "")}`;
    return OF_HISTORY.test(what) ? [] : [[of, what, typeText(found)]];
  });
}

function typeText(found: ReadonlySet<string>): string {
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
function keysOfConfig(answers: Answers): Fact[] {
  const [, answer] = answers.find(([{ verb }]) => verb === "config schema") ??
    [];
  const { properties = {} }: Schema = JSON.parse(answer?.stdout ?? "{}");
  return Object.entries(properties).flatMap(([key, schema]): Fact[] => [
    [CONFIG, `setting ${key}`, typesIn(schema)],
    ...schema.enum?.map((
      one,
    ): Fact => [CONFIG, `setting ${key}: ${one}`, "a choice"]) ?? [],
  ]);
}

const CONFIG = "the config file";

function typesIn({ type = "one of its choices", anyOf }: Schema): string {
  if (anyOf !== undefined) return anyOf.map(typesIn).join(", or ");
  return typeof type === "string" ? type : type.join(" or ");
}
