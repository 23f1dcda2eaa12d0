/**
 * The common CLI commands and their expected results. They must work for every
 * combination of CLI and agent versions.
 */
import assert from "node:assert/strict";
import { join } from "node:path";
import type { Finished } from "../../e2e/support/process.ts";
import { runVerbs } from "./run_verbs.ts";

/** A CLI invocation and its expected result. */
export interface Everyday {
  /** The command name, such as "logs create". */
  readonly verb: string;
  /**
   * Whether the command takes the address of one agent instead of all of them.
   */
  readonly isOfOne?: true;
  readonly args?: readonly string[];
  readonly stdin?: string;
  /** The acceptable exit codes. Defaults to 0 only. */
  readonly codes?: readonly number[];
  /** The exact expected stdout, with timestamps removed. */
  readonly prints?: string;
  /** A subset of the expected JSON output. Later versions may add fields. */
  readonly has?: unknown;
}

/** Each command paired with its result. */
export type Answers = readonly (readonly [Everyday, Finished])[];

const LOG = "shop/orders";
const ON_LOG = ["--log", LOG];
const KEY = btoa("k".repeat(32));
/**
 * The exit codes for healthy and for degraded, which a busy machine can cause.
 */
const WELL = [0, 3];

/**
 * Returns the commands to run against a cluster. They clean up after
 * themselves. `file` is the path for a backup.
 */
export function everydayVerbs(file: string): readonly Everyday[] {
  return [
    {
      verb: "logs create",
      args: [LOG, "--retention-age", "7d", "--label", "team=shop", "--json"],
      has: { name: LOG, retention_ms: 604_800_000, labels: { team: "shop" } },
    },
    {
      verb: "produce",
      args: [...ON_LOG, "--key", "k1", "--header", "a=b", "--json", "1", "2"],
      has: { offset: 0, count: 2 },
    },
    {
      verb: "produce",
      args: [...ON_LOG, "--json-input"],
      stdin: '{"key":"k2","value":"3"}\n{"value_base64":"NP8="}\n',
      prints: "2..3\n",
    },
    { verb: "produce", args: ON_LOG, stdin: "5\n6\n", prints: "4..5\n" },
    {
      verb: "consume",
      args: [...ON_LOG, "--json"],
      prints: [
        '{"offset":0,"headers":[{"name":"a","value":"b"}],"key":"k1","value":"1"}',
        '{"offset":1,"headers":[{"name":"a","value":"b"}],"key":"k1","value":"2"}',
        '{"offset":2,"key":"k2","value":"3"}',
        '{"offset":3,"value_base64":"NP8="}',
        '{"offset":4,"value":"5"}',
        '{"offset":5,"value":"6"}\n',
      ].join("\n"),
    },
    { verb: "consume", args: [...ON_LOG, "-o", "-2"], prints: "5\n6\n" },
    {
      verb: "consume",
      args: [...ON_LOG, "-n", "1", "--format", "%o %k %h %v\\n"],
      prints: "0 k1 a=b 1\n",
    },
    {
      verb: "consume",
      args: [...ON_LOG, "--cursor", "billing", "-n", "2"],
      prints: "1\n2\n",
    },
    {
      verb: "cursors list",
      args: [...ON_LOG, "--json"],
      has: { cursors: [{ log: LOG, cursor: "billing", next_offset: 2 }] },
    },
    {
      verb: "cursors reset",
      args: ["billing", ...ON_LOG, "--to", "1", "--dry-run", "--json"],
      has: { done: false, cursors: [{ from_offset: 2, to_offset: 1 }] },
    },
    { verb: "cursors reset", args: ["billing", ...ON_LOG, "--to", "1"] },
    {
      verb: "consume",
      args: [...ON_LOG, "--cursor", "billing", "-n", "1"],
      prints: "2\n",
    },
    {
      verb: "trim",
      args: [...ON_LOG, "--before", "1", "--dry-run", "--json"],
      has: { done: false, records: 1 },
    },
    {
      verb: "trim",
      args: [...ON_LOG, "--before", "1", "--json"],
      has: { done: true, records: 1 },
    },
    {
      verb: "consume",
      args: [...ON_LOG, "--offset", "0"],
      codes: [1],
    },
    {
      verb: "backup take",
      args: [file, "--log", LOG, "--json"],
      has: { logs: 1, records: 5 },
    },
    {
      verb: "backup verify",
      args: [file, "--json"],
      has: { logs: [{ name: LOG, lowest_offset: 1, next_offset: 6 }] },
    },
    { verb: "cursors delete", args: ["billing", ...ON_LOG, "--json"] },
    {
      verb: "logs describe",
      args: [LOG, "--json"],
      has: { lowest_offset: 1, next_offset: 6 },
    },
    {
      verb: "logs set",
      args: [LOG, "--label", "team=sales", "--json"],
      has: { done: true, log: { labels: { team: "sales" } } },
    },
    {
      verb: "copy",
      args: ["--from", LOG, "--to", "shop/copy", "--json"],
      has: { copied: 5, next_offset: 6 },
    },
    {
      verb: "logs rename",
      args: ["shop/copy", "shop/other", "--json"],
      has: { name: "shop/other" },
    },
    {
      verb: "logs list",
      args: ["shop/", "--json"],
      has: { logs: [{ name: LOG }, { name: "shop/other" }] },
    },
    { verb: "logs delete", args: ["shop/other", "--dry-run", "--json"] },
    { verb: "logs delete", args: ["shop/other"] },
    { verb: "logs delete", args: [LOG, "--json"], has: { done: true } },
    { verb: "consume", args: ON_LOG, codes: [1] },
    { verb: "produce", args: ["--nonsense"], codes: [2] },
    { verb: "servers", args: ["--json"], has: { servers: [{}, {}, {}] } },
    { verb: "members", args: ["--json"], has: { members: [{}, {}, {}] } },
    { verb: "status", args: ["--json"], codes: WELL, has: { nodes: [{}] } },
    { verb: "health", args: ["--json"], codes: WELL },
    { verb: "doctor", args: ["--json"], codes: WELL },
    { verb: "explain", args: ["--events", "--json"], codes: WELL },
    { verb: "log-level", args: ["info", "--json"], has: { level: "info" } },
    { verb: "gossip keys add", args: [KEY, "--json"], has: { node_count: 3 } },
    { verb: "gossip keys list", args: ["--json"], has: { node_count: 3 } },
    { verb: "gossip keys remove", args: [KEY, "--json"] },
    { verb: "transfer-leader", args: ["--json"], has: { leader: {} } },
    {
      verb: "remove",
      args: ["node-2", "--dry-run", "--json"],
      codes: [1],
      has: { done: false, refusal: { can_be_forced: true } },
    },
    { verb: "drain", isOfOne: true, args: ["--dry-run", "--json"] },
    { verb: "drain", isOfOne: true, args: ["--json"] },
    { verb: "drain", isOfOne: true, args: ["--end", "--json"] },
    {
      verb: "leave",
      isOfOne: true,
      args: ["--dry-run", "--json"],
      has: { done: false },
    },
    {
      verb: "bench latency",
      args: ["--duration", "100ms", "--json"],
      has: { workload: "latency" },
    },
  ];
}

/**
 * Returns the commands that need no agent. `directory` must be an empty config
 * directory.
 */
export function offlineVerbs(directory: string): readonly Everyday[] {
  const tokens = ["--file", join(directory, "tokens")];
  return [
    { verb: "certs init", args: ["--json"], has: { files: [{}] } },
    { verb: "certs issue", args: ["alice", "--json"], has: { files: [{}] } },
    { verb: "certs renew", args: ["--json"], has: {} },
    { verb: "certs bundle", args: [join(directory, "b"), "--json"], has: {} },
    { verb: "certs show", args: ["--json"], has: { certificates: [{}] } },
    { verb: "tokens issue", args: ["alice", ...tokens] },
    {
      verb: "tokens list",
      args: [...tokens, "--json"],
      has: { tokens: [{ subject: "alice" }] },
    },
    {
      verb: "config show",
      args: ["agent", "--json"],
      has: [{ name: "data-dir", from: "default" }],
    },
    { verb: "config schema", has: { properties: {} } },
  ];
}

/**
 * Runs commands with the CLI in `sources`, checks each result, and returns the
 * results.
 */
export async function answersOf(
  verbs: readonly Everyday[],
  { sources, addresses = [], configDirectory }: {
    readonly sources: string;
    readonly addresses?: readonly string[];
    readonly configDirectory: string;
  },
): Promise<Answers> {
  const calls = verbs.map(({ verb, args = [], isOfOne, stdin }) => ({
    args: [
      ...verb.split(" "),
      ...args,
      ...(verb === "backup verify" ? [] : addresses.slice(0, isOfOne && 2)),
    ],
    ...(stdin === undefined ? {} : { stdin }),
  }));
  const results = await runVerbs(sources, calls, {
    CONFIG_DIR: configDirectory,
  });
  const answers = verbs.map((verb, n) => {
    const result = results[n];
    assert.ok(result);
    check(verb, result);
    return [verb, result] as const;
  });
  return answers;
}

function check(
  { verb, args = [], codes = [0], prints, has }: Everyday,
  { code, stdout, stderr }: Finished,
): void {
  const what = `proglog ${verb} ${args.join(" ")}`;
  assert.ok(
    codes.includes(code),
    `${what} exited with ${code}: ${stdout}${stderr}`,
  );
  assert.doesNotMatch(stderr, /fault in proglog itself|bug in proglog/, what);
  if (prints !== undefined) assert.equal(withoutTimes(stdout), prints, what);
  if (has === undefined) return;
  const value = JSON.parse(stdout);
  assert.partialDeepStrictEqual(value, has, `${what} printed ${stdout}`);
}

function withoutTimes(text: string): string {
  return text.replaceAll(/"append_time_ms":\d+,/g, "");
}
