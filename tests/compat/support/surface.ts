/**
 * What others rely on in a version of proglog: verbs, flags, keys of JSON and of
 * config files, metrics, answers over HTTP, exports. A line of the file says "what
 * = how | of which": "flag --follow = a switch; off | proglog consume".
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

/** One thing to rely on: of which, what, how. */
export type Fact = readonly [of: string, what: string, how: string];

/** The sources under test. */
export const TODAY = join(import.meta.dirname ?? ".", "..", "..", "..");

/** Returns the path of the file that lists the surface of a release. */
export function surfaceFile(version: string): string {
  return join(import.meta.dirname ?? ".", "..", `surface_${version}.txt`);
}

/** Of several things that have the same, one line. */
export function surfaceText(facts: readonly Fact[]): string {
  const lines = Map.groupBy(facts, ([, what, how]) => `${what} = ${how}`);
  return [...lines].map(([line, facts]) => {
    const of = new Set(facts.map(([of]) => of));
    return `${line} | ${[...of].sort().join(", ")}\n`;
  }).sort().join("");
}

export function readSurface(text: string): Fact[] {
  return text.trimEnd().split("\n").flatMap((line) => {
    const [, what = "", how = "", of = ""] =
      /^(.*?) = (.*) \| (.*)$/.exec(line) ??
        [];
    return of.split(", ").map((one): Fact => [one, what, how]);
  });
}

/** A sentence for each thing that worked and works no more. */
export function breaksOf(
  released: readonly Fact[],
  now: readonly Fact[],
): string[] {
  const known = new Map(now.map(([of, what, how]) => [`${of} ${what}`, how]));
  return released.flatMap(([of, what, how]) => {
    const next = known.get(`${of} ${what}`);
    if (next === undefined) return [`${of} has no ${what} any more (${how})`];
    // Nothing is known of a value that was not there.
    if (next === how || next === "null" || how === "null") return [];
    return [`${of}: ${what} was "${how}" and is "${next}"`];
  });
}

/** Of agents and the program in `sources`, which have one version. */
export async function surfaceOf(
  cluster: Cluster,
  sources: string,
): Promise<Fact[]> {
  const ofProgram = await programFacts(cluster, sources);
  return [...ofProgram, ...await agentFacts(cluster)];
}

/** Whether `agentFacts` has it. */
export function isOfAgents([, what]: Fact): boolean {
  return /^(answer|metric|(header|field|label) )/.test(what);
}

/** What the leader answers to plain HTTP: it alone has some of the metrics. */
export async function agentFacts(cluster: Cluster): Promise<Fact[]> {
  const configDirectory = cluster.workspace.path("config");
  for (;;) {
    const name = await cluster.leader();
    const facts = await factsOfHttp(cluster.agent(name), configDirectory);
    // Another one may have taken over while it was asked.
    if (await cluster.leader() === name) return facts;
  }
}

/** What the program in `sources` has and prints, a whole day long. */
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

/** In directories that are the same everywhere: defaults have paths in them. */
async function commandFacts(sources: string): Promise<Fact[]> {
  const main = join(import.meta.dirname ?? ".", "program_facts_main.ts");
  const env = { CONFIG_DIR: "/etc/proglog", XDG_STATE_HOME: "/var/lib" };
  return JSON.parse(await runDeno([main, sources], env));
}

/** What these keys have depends on what the cluster has lived through. */
const OF_HISTORY =
  /(explanations|events|findings|failed_checks)\[\]|labels\.copy/;

/** The keys of all that was printed as JSON, with their types. */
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

/** Keys of config files, and what they may have. */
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
