/**
 * Regression tests for the single-node defects of the Go reference
 * implementation, run through the CLI on a real disk. The numbers refer to the
 * project's list of those defects. Defects of the log engine are covered in
 * tests/core/log/reference_defects_test.ts.
 */
import assert from "node:assert/strict";
import { join } from "node:path";
import { type AgentProcess, until, Workspace } from "./support/process.ts";
import { checkHealth, SERVING } from "./support/health.ts";

Deno.test("an acknowledged record survives any restart exactly once (defects 1 and 4)", async () => {
  await Workspace.use(async (workspace) => {
    let agent = await workspace.agent();
    const expected: string[] = [];
    for (const signal of ["SIGKILL", "SIGTERM", "SIGKILL"] as const) {
      const value = `before ${signal}`;
      const produce = ["produce", value, ...agent.address];
      const produced = await run(workspace, produce);
      assert.equal(produced.stdout, `${expected.length}\n`);
      expected.push(value);
      agent = await restart(workspace, agent, signal);
      const { stdout } = await run(workspace, ["consume", ...agent.address]);
      assert.deepEqual(stdout.trimEnd().split("\n"), expected);
    }
  });
});

Deno.test("an unclean stop with oversized index files loses no records and allows appends (defect 5)", async () => {
  await Workspace.use(async (workspace) => {
    const args = ["--segment-bytes-max", "16KiB"];
    const agent = await workspace.agent({ args });
    const input = Array.from({ length: 6_000 }, (_, n) => `line ${n}\n`);
    for (let from = 0; from < input.length; from += 2_000) {
      const part = input.slice(from, from + 2_000).join("");
      const options = { stdin: part };
      const sent = await workspace.run(["produce", ...agent.address], options);
      assert.equal(sent.code, 0, sent.stderr);
    }
    await agent.stop("SIGKILL");
    const grown = growIndexFiles(workspace.path("node1/groups/0/log"));
    assert.ok(grown > 1, `${grown} index files`);
    const again = await workspace.agent({ args, rpcPort: agent.rpcPort });
    const next = await run(workspace, ["produce", "next", ...again.address]);
    assert.equal(next.stdout, `${input.length}\n`);
    const { stdout } = await run(workspace, ["consume", ...again.address]);
    assert.equal(stdout, `${input.join("")}next\n`);
  });
});

Deno.test("--bootstrap on a node that has data starts normally (defect 7)", async () => {
  await Workspace.use(async (workspace) => {
    const args = ["--bootstrap"];
    const agent = await workspace.agent({ args });
    await run(workspace, ["produce", "kept", ...agent.address]);
    await agent.stop("SIGTERM");
    const again = await workspace.agent({ args });
    const { stdout } = await run(workspace, ["consume", ...again.address]);
    assert.equal(stdout, "kept\n");
  });
});

Deno.test("the agent enforces the model given by --acl-model-file (defect 8)", async () => {
  await Workspace.use(async (workspace) => {
    const shipped = Deno.readTextFileSync(workspace.path("config/model.conf"));
    const model = workspace.path("only_nobody.conf");
    const matcher = 'm = r.sub == "nobody"';
    Deno.writeTextFileSync(model, shipped.replace(/^m = .*$/m, matcher));
    const agent = await workspace.agent({ args: ["--acl-model-file", model] });
    const root = await workspace.run(["produce", "x", ...agent.address]);
    assert.match(root.stderr, /root not permitted to produce to default/);
    const nobody = clientFiles(workspace.path("config"), "nobody");
    await run(workspace, ["produce", "x", ...nobody, ...agent.address]);
  });
});

Deno.test("TLS can be configured with flags alone (defect 9)", async () => {
  await Workspace.use(async (workspace) => {
    const other = workspace.path("elsewhere");
    await workspace.run(["certs", "init"], { env: { CONFIG_DIR: other } });
    Deno.removeSync(workspace.path("config"), { recursive: true });
    const file = (name: string) => join(other, name);
    const agent = await workspace.agent({
      args: [
        ...["server", "peer"].flatMap((side) => [
          `--${side}-tls-cert-file`,
          file(`${side}.pem`),
          `--${side}-tls-key-file`,
          file(`${side}-key.pem`),
          `--${side}-tls-ca-file`,
          file("ca.pem"),
        ]),
        "--acl-model-file",
        file("model.conf"),
        "--acl-policy-file",
        file("policy.csv"),
        "--gossip-key-file",
        file("gossip.key"),
      ],
    });
    const client = [...clientFiles(other, "root"), ...agent.address];
    await run(workspace, ["produce", "by flags", ...client]);
    const { stdout } = await run(workspace, ["consume", ...client]);
    assert.equal(stdout, "by flags\n");
  });
});

Deno.test("the health check and client commands work without TLS (defect 10)", async () => {
  await Workspace.use(async (workspace) => {
    const agent = await workspace.agent({ args: ["--insecure"] });
    await until(
      "the agent is healthy",
      async () => await checkHealth({ port: agent.rpcPort }) === SERVING,
    );
    const commands = [
      ["produce", "x"],
      ["consume"],
      ["cluster", "servers"],
      ["status"],
    ];
    for (const args of commands) {
      await run(workspace, [...args, "--insecure", ...agent.address]);
    }
  });
});

Deno.test("the default data directory is under the home directory, not TMPDIR (defect 17)", async () => {
  await Workspace.use(async (workspace) => {
    const env = { TMPDIR: workspace.directory, XDG_STATE_HOME: "" };
    const { stdout } = await workspace.run(["agent", "--help"], { env });
    const help = stdout.replace(/\s+/g, " ");
    const directory = /--data-dir .*?\(default: "(.*?)"\)/.exec(help)?.[1];
    const home = Deno.env.get("HOME") ?? ".";
    assert.equal(directory, join(home, ".local", "state", "proglog"));
  });
});

/** Runs a CLI command and asserts that it succeeds. */
async function run(workspace: Workspace, args: string[]) {
  const result = await workspace.run(args);
  assert.equal(result.code, 0, result.stderr);
  return result;
}

async function restart(
  workspace: Workspace,
  agent: AgentProcess,
  signal: Deno.Signal,
): Promise<AgentProcess> {
  await agent.stop(signal);
  return await workspace.agent({ rpcPort: agent.rpcPort });
}

function clientFiles(directory: string, name: string): string[] {
  return [
    "--tls-cert-file",
    join(directory, `${name}-client.pem`),
    "--tls-key-file",
    join(directory, `${name}-client-key.pem`),
    "--tls-ca-file",
    join(directory, "ca.pem"),
  ];
}

/**
 * Appends zeros to every index file, as a kill leaves them in the reference
 * implementation. Returns the number of files.
 */
function growIndexFiles(directory: string): number {
  const names = [...Deno.readDirSync(directory)].map(({ name }) => name)
    .filter((name) => name.endsWith(".index"));
  for (const name of names) {
    const path = join(directory, name);
    Deno.truncateSync(path, Deno.statSync(path).size + 1_024);
  }
  return names.length;
}
