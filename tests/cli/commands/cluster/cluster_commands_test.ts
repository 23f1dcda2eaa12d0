/**
 * Tests of `servers`, `members` and `gossip keys` against an in-process agent.
 */
import assert from "node:assert/strict";
import { until, Workspace } from "../../../e2e/support/process.ts";
import { join } from "node:path";
import type { AgentOptions } from "../../../../net/agent/agent_config.ts";
import { agentOptions, withAgent } from "../../../support/agent_in_process.ts";
import { withSecureCluster } from "../../support/secure_cluster.ts";
import { proglog } from "../../support/proglog.ts";

const MAIN = join(import.meta.dirname ?? ".", "../../../../cli/main.ts");
const KEY = new Uint8Array(32).fill(1).toBase64();

async function withAddress(
  more: Partial<AgentOptions>,
  test: (flags: string[]) => Promise<void>,
): Promise<void> {
  const directory = Deno.makeTempDirSync({ prefix: "proglog_verbs_" });
  try {
    const gossipKeyFile = join(directory, "gossip.key");
    Deno.writeTextFileSync(gossipKeyFile, KEY);
    const options = agentOptions(directory, { kind: "insecure" });
    await withAgent(
      { ...options, gossipKeyFile, ...more },
      ({ address }) => test(["--insecure", "--addr", address]),
    );
  } finally {
    Deno.removeSync(directory, { recursive: true });
  }
}

Deno.test("servers reports an agent that has not joined a cluster", () =>
  withAddress(
    { bootstrap: false, joinSeeds: ["127.0.0.1:1"] },
    async (flags) => {
      const { out, err } = await proglog(["cluster", "servers", ...flags]);
      assert.equal(out, "");
      assert.match(err, /has not joined a cluster yet/);
    },
  ));

Deno.test("members --watch --json prints one object per line, and keys use mentions gossip.key", () =>
  withAddress({}, async (flags) => {
    const watch = ["cluster", "members", "--watch", "--json", ...flags];
    const watching = new Deno.Command(Deno.execPath(), {
      args: ["run", "-A", "--no-check", MAIN, ...watch],
      stdin: "null",
      stdout: "piped",
      stderr: "piped",
    }).spawn();
    const { err } = await proglog([
      "cluster",
      "gossip",
      "keys",
      "use",
      KEY,
      ...flags,
    ]);
    assert.match(err, /in their gossip\.key/);
    const reader = watching.stdout.getReader();
    const { value } = await reader.read();
    watching.kill("SIGKILL");
    let text = new TextDecoder().decode(value);
    for (let more = await reader.read(); !more.done;) {
      text += new TextDecoder().decode(more.value);
      more = await reader.read();
    }
    await watching.stderr.cancel();
    await watching.status;
    assert.match(text, /^\{"members":.*\}\n$/);
  }));

Deno.test("gossip keys use - reads the key from stdin", () =>
  withAddress({}, async (flags) => {
    const keys = ["cluster", "gossip", "keys"];
    const { out: key } = await proglog([...keys, "add", ...flags]);
    const used = await proglog([...keys, "use", "-", ...flags], { input: key });
    assert.equal(used.out, key);
    const list = await proglog([...keys, "list", ...flags]);
    const [line] = list.out.split("\n")
      .filter((line) => line.startsWith(key.trim()));
    assert.match(line ?? "", /encrypts on 1$/);
  }));

Deno.test("members shows a lower bound, and drain --end does not imply that the node was drained", () =>
  withSecureCluster(async ({ expect }) => {
    await expect("cluster members", /alive( for at least [1-9].*)?$/m);
    await expect("cluster drain --end", / is not drained$/m);
  }));

Deno.test("drain --end says whether it has ended a drain", () =>
  withSecureCluster(async ({ expect }) => {
    await expect("cluster drain", / is drained$/m);
    await expect("cluster drain --end --dry-run", /^would return node /m);
    await expect("cluster drain --end", / is no longer drained$/m);
    await expect("cluster drain --end --dry-run", / is not drained$/m);
  }));

Deno.test("drain warns of a certificate file that the agent could not use after a restart", () =>
  withSecureCluster(async ({ directory, run }) => {
    const warning = /warning: .* unusable certificate file.*peer\.pem/;
    const drain = async () => (await run("cluster drain --dry-run")).err;
    assert.doesNotMatch(await drain(), warning);
    Deno.writeTextFileSync(`${directory}/peer.pem`, "damaged");
    await until("the warning", async () => warning.test(await drain()));
  }));

Deno.test("drain refuses, and remove and leave warn, if their plan counts a voter that does not respond", () =>
  Workspace.use(async (workspace) => {
    // The leader counts a silent voter for an election timeout.
    const flags = ["--insecure", "--election-timeout", "5s"];
    const a = await workspace.agent({
      name: "a",
      args: [...flags, "--bootstrap"],
    });
    const args = [...flags, "--join", `${a.host}:${a.gossipPort}`];
    await workspace.agent({ name: "b", args });
    const c = await workspace.agent({ name: "c", args });
    const run = (line: string) =>
      proglog([...line.split(" "), "--insecure", ...a.address]);
    const waitForVoters = () =>
      until(
        "three voters",
        async () => /^healthy: 3 of 3/.test((await run("status --check")).out),
      );
    const runWhileSilent = async (
      line: string,
      expectedCode = 0,
    ): Promise<string> => {
      await waitForVoters();
      c.kill("SIGSTOP");
      const { code, out, err } = await run(line)
        .finally(() => c.kill("SIGCONT"));
      assert.equal(code, expectedCode, err);
      return out;
    };
    const drain = "cluster drain --dry-run --json";
    await waitForVoters();
    assert.deepEqual(JSON.parse((await run(drain)).out).warnings, []);
    assert.partialDeepStrictEqual(
      JSON.parse(await runWhileSilent("cluster drain --json", 1)),
      { drained: false, refusal: { can_be_forced: true } },
    );
    assert.match(
      JSON.parse(await runWhileSilent(`${drain} --force`)).warnings[0],
      /^c did not respond.* stopping a .*majority$/,
    );
    for (const verb of ["remove b --force", "leave"]) {
      assert.match(
        await runWhileSilent(`cluster ${verb} --dry-run`),
        /c did not respond.* removing [ab] .*majority/,
      );
    }
  }, { commands: "process" }));
