/**
 * The common CLI commands and their expected results. They must work for every
 * combination of CLI and agent versions.
 */
import assert from "node:assert/strict";
import { join } from "node:path";
import type { CommandResult } from "../../e2e/support/process.ts";
import { runCommands } from "./run_commands.ts";

/** A CLI invocation and its expected result. */
export interface CommandCase {
  /** The command name, such as "logs create". */
  readonly command: string;
  /**
   * Whether the command takes the address of one agent instead of all of them.
   */
  readonly isSingleAgent?: true;
  readonly args?: readonly string[];
  readonly stdin?: string;
  /** The acceptable exit codes. Defaults to 0 only. */
  readonly codes?: readonly number[];
  /** The exact expected stdout, with timestamps removed. */
  readonly prints?: string;
  /** A subset of the expected JSON output. Later versions may add fields. */
  readonly json?: unknown;
}

/** Each command paired with its result. */
export type CommandResults = readonly (readonly [CommandCase, CommandResult])[];

const LOG = "shop/orders";
const ON_LOG = ["--log", LOG];
const KEY = btoa("k".repeat(32));
/**
 * The exit codes for healthy and for degraded, which a busy machine can cause.
 */
const HEALTH_EXIT_CODES = [0, 3];

/**
 * Returns the commands to run against a cluster. They clean up after
 * themselves. `file` is the path for a backup.
 */
export function clusterCommands(file: string): readonly CommandCase[] {
  return [
    {
      command: "logs create",
      args: [LOG, "--retention-age", "7d", "--label", "team=shop", "--json"],
      json: { name: LOG, retention_ms: 604_800_000, labels: { team: "shop" } },
    },
    {
      command: "produce",
      args: [...ON_LOG, "--key", "k1", "--header", "a=b", "--json", "1", "2"],
      json: { offset: 0, count: 2 },
    },
    {
      command: "produce",
      args: [...ON_LOG, "--json-input"],
      stdin: '{"key":"k2","value":"3"}\n{"value_base64":"NP8="}\n',
      prints: "2..3\n",
    },
    { command: "produce", args: ON_LOG, stdin: "5\n6\n", prints: "4..5\n" },
    {
      command: "consume",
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
    { command: "consume", args: [...ON_LOG, "-o", "-2"], prints: "5\n6\n" },
    {
      command: "consume",
      args: [...ON_LOG, "-n", "1", "--format", "%o %k %h %v\\n"],
      prints: "0 k1 a=b 1\n",
    },
    {
      command: "consume",
      args: [...ON_LOG, "--cursor", "billing", "-n", "2"],
      prints: "1\n2\n",
    },
    {
      command: "cursors list",
      args: [...ON_LOG, "--json"],
      json: { cursors: [{ log: LOG, cursor: "billing", next_offset: 2 }] },
    },
    {
      command: "cursors reset",
      args: ["billing", ...ON_LOG, "--to", "1", "--dry-run", "--json"],
      json: { done: false, cursors: [{ from_offset: 2, to_offset: 1 }] },
    },
    { command: "cursors reset", args: ["billing", ...ON_LOG, "--to", "1"] },
    {
      command: "consume",
      args: [...ON_LOG, "--cursor", "billing", "-n", "1"],
      prints: "2\n",
    },
    {
      command: "trim",
      args: [...ON_LOG, "--before", "1", "--dry-run", "--json"],
      json: { done: false, records: 1 },
    },
    {
      command: "trim",
      args: [...ON_LOG, "--before", "1", "--yes", "--json"],
      json: { done: true, records: 1 },
    },
    {
      command: "consume",
      args: [...ON_LOG, "--offset", "0"],
      codes: [1],
    },
    {
      command: "backup take",
      args: [file, "--log", LOG, "--json"],
      json: { logs: 1, records: 5 },
    },
    {
      command: "backup verify",
      args: [file, "--json"],
      json: { logs: [{ name: LOG, lowest_offset: 1, next_offset: 6 }] },
    },
    {
      command: "cursors delete",
      args: ["billing", ...ON_LOG, "--yes", "--json"],
    },
    {
      command: "logs describe",
      args: [LOG, "--json"],
      json: { lowest_offset: 1, next_offset: 6 },
    },
    {
      command: "logs set",
      args: [LOG, "--label", "team=sales", "--json"],
      json: { done: true, log: { labels: { team: "sales" } } },
    },
    {
      command: "copy",
      args: ["--from", LOG, "--to", "shop/copy", "--json"],
      json: { copied: 5, next_offset: 6 },
    },
    {
      command: "logs rename",
      args: ["shop/copy", "shop/other", "--json"],
      json: { name: "shop/other" },
    },
    {
      command: "logs list",
      args: ["shop/", "--json"],
      json: { logs: [{ name: LOG }, { name: "shop/other" }] },
    },
    { command: "logs delete", args: ["shop/other", "--dry-run", "--json"] },
    { command: "logs delete", args: ["shop/other", "--yes"] },
    {
      command: "logs delete",
      args: [LOG, "--yes", "--json"],
      json: { done: true },
    },
    { command: "consume", args: ON_LOG, codes: [1] },
    { command: "produce", args: ["--nonsense"], codes: [2] },
    { command: "servers", args: ["--json"], json: { servers: [{}, {}, {}] } },
    { command: "members", args: ["--json"], json: { members: [{}, {}, {}] } },
    {
      command: "status",
      args: ["--json"],
      codes: HEALTH_EXIT_CODES,
      json: { nodes: [{}] },
    },
    { command: "health", args: ["--json"], codes: HEALTH_EXIT_CODES },
    { command: "doctor", args: ["--json"], codes: HEALTH_EXIT_CODES },
    {
      command: "explain",
      args: ["--events", "--json"],
      codes: HEALTH_EXIT_CODES,
    },
    { command: "log-level", args: ["info", "--json"], json: { level: "info" } },
    {
      command: "gossip keys add",
      args: [KEY, "--json"],
      json: { node_count: 3 },
    },
    { command: "gossip keys list", args: ["--json"], json: { node_count: 3 } },
    { command: "gossip keys remove", args: [KEY, "--json"] },
    { command: "transfer-leader", args: ["--json"], json: { leader: {} } },
    {
      command: "remove",
      args: ["node-2", "--dry-run", "--json"],
      codes: [1],
      json: { done: false, refusal: { can_be_forced: true } },
    },
    { command: "drain", isSingleAgent: true, args: ["--dry-run", "--json"] },
    { command: "drain", isSingleAgent: true, args: ["--json"] },
    { command: "drain", isSingleAgent: true, args: ["--end", "--json"] },
    {
      command: "leave",
      isSingleAgent: true,
      args: ["--dry-run", "--json"],
      json: { done: false },
    },
    {
      command: "bench latency",
      args: ["--duration", "100ms", "--json"],
      json: { workload: "latency" },
    },
  ];
}

/**
 * Returns the commands that need no agent. `directory` must be an empty config
 * directory.
 */
export function offlineCommands(directory: string): readonly CommandCase[] {
  const tokens = ["--file", join(directory, "tokens")];
  return [
    { command: "certs init", args: ["--json"], json: { files: [{}] } },
    {
      command: "certs issue",
      args: ["alice", "--json"],
      json: { files: [{}] },
    },
    { command: "certs renew", args: ["--json"], json: {} },
    {
      command: "certs bundle",
      args: [join(directory, "b"), "--json"],
      json: {},
    },
    { command: "certs show", args: ["--json"], json: { certificates: [{}] } },
    { command: "tokens issue", args: ["alice", ...tokens] },
    {
      command: "tokens list",
      args: [...tokens, "--json"],
      json: { tokens: [{ subject: "alice" }] },
    },
    {
      command: "config show",
      args: ["agent", "--json"],
      json: [{ name: "data-dir", from: "default" }],
    },
    { command: "config schema", json: { properties: {} } },
  ];
}

/**
 * Runs commands with the CLI in `sources`, checks each result, and returns the
 * results.
 */
export async function runAndCheck(
  commands: readonly CommandCase[],
  { sources, addresses = [], configDirectory }: {
    readonly sources: string;
    readonly addresses?: readonly string[];
    readonly configDirectory: string;
  },
): Promise<CommandResults> {
  const calls = commands.map((
    { command, args = [], isSingleAgent, stdin },
  ) => ({
    args: [
      ...command.split(" "),
      ...args,
      ...(command === "backup verify"
        ? []
        : addresses.slice(0, isSingleAgent && 2)),
    ],
    ...(stdin === undefined ? {} : { stdin }),
  }));
  const results = await runCommands(sources, calls, {
    CONFIG_DIR: configDirectory,
  });
  const checked = commands.map((command, n) => {
    const result = results[n];
    assert.ok(result);
    check(command, result);
    return [command, result] as const;
  });
  return checked;
}

function check(
  { command, args = [], codes = [0], prints, json }: CommandCase,
  { code, stdout, stderr }: CommandResult,
): void {
  const commandLine = `proglog ${command} ${args.join(" ")}`;
  assert.ok(
    codes.includes(code),
    `${commandLine} exited with ${code}: ${stdout}${stderr}`,
  );
  assert.doesNotMatch(
    stderr,
    /fault in proglog itself|bug in proglog/,
    commandLine,
  );
  if (prints !== undefined) {
    assert.equal(withoutTimes(stdout), prints, commandLine);
  }
  if (json === undefined) return;
  const value = JSON.parse(stdout);
  assert.partialDeepStrictEqual(
    value,
    json,
    `${commandLine} printed ${stdout}`,
  );
}

function withoutTimes(text: string): string {
  return text.replaceAll(/"append_time_ms":\d+,/g, "");
}
