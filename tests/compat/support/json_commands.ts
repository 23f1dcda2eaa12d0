/** Runs the documented commands with `--json`, to collect the keys of their output. */
import assert from "node:assert/strict";
import type { Cluster } from "../../e2e/support/cluster.ts";

/** The name of a command, and its arguments. */
type Invocation = readonly [command: string, args?: string];

/** The commands that run against a cluster, in order. */
const CLUSTER_COMMANDS: readonly Invocation[] = [
  ["topics create", "orders --retention-age 7d --label team=shop"],
  ["produce", "--topic orders --key k --header a=b one two three"],
  ["consume", "--topic orders --group billing --count 2"],
  ["groups list"],
  ["groups describe", "billing"],
  ["groups reset", "billing --topic orders --to earliest --yes"],
  ["groups delete", "billing --yes"],
  ["topics trim", "orders --before 1 --yes"],
  ["topics set", "orders --label team=sales"],
  ["topics describe", "orders"],
  ["topics list"],
  ["backup take", "$DIRECTORY/backup"],
  ["topics delete", "orders --yes"],
  ["topics create", "users --compact"],
  ["produce", "--topic users --key anna plums"],
  ["get", "anna --topic users"],
  ["queues set", "mail --max-attempts 1"],
  ["produce", "--topic mail --job-id a {}"],
  ["queues list"],
  ["queues show", "--topic mail --id a"],
  ["cluster servers"],
  ["cluster members"],
  ["status"],
  ["doctor"],
  ["cluster log-level", "info"],
  ["cluster gossip keys list"],
  ["cluster drain", "node-2 --dry-run"],
  ["cluster transfer-leader"],
];

/** The commands that need no agent. They run in an empty config directory. */
const OFFLINE_COMMANDS: readonly Invocation[] = [
  ["backup verify", "$DIRECTORY/backup"],
  ["certs init"],
  ["certs issue", "alice"],
  ["certs show"],
  ["config show", "agent"],
];

/** The exit codes for healthy and for degraded, which a busy machine can cause. */
const EXIT_CODES = [0, 3];

/** Returns each JSON value that a CLI prints, with the name of its command. */
export async function runJsonCommands(
  { workspace, addresses }: Cluster,
  cli: { readonly program?: readonly string[] },
): Promise<[command: string, output: unknown][]> {
  const directory = await Deno.makeTempDir({ dir: workspace.directory });
  const outputs: [string, unknown][] = [];
  for (const invocation of [...CLUSTER_COMMANDS, ...OFFLINE_COMMANDS]) {
    const [command, args = ""] = invocation;
    const line = `${command} --json ${args}`.replace("$DIRECTORY", directory);
    const words = line.trim().split(" ");
    const { code, stdout, stderr } = OFFLINE_COMMANDS.includes(invocation)
      ? await workspace.run(words, { ...cli, env: { CONFIG_DIR: directory } })
      : await workspace.run([...words, ...addresses], cli);
    assert.ok(EXIT_CODES.includes(code), `${line}: ${stdout}${stderr}`);
    for (const text of stdout.trim().split("\n")) {
      outputs.push([command, JSON.parse(text)]);
    }
  }
  return outputs;
}
