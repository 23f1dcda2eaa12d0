/** Tests of config file contexts, validation and the JSON Schema. */
import assert from "node:assert/strict";
import { join } from "node:path";
import { buildProgram } from "../../../../cli/main.ts";
import { buildConfigSchema } from "../../../../cli/commands/agent/config.ts";
import { parseRemoteLog } from "../../../../cli/commands/copy/copy.ts";
import { readClientOptions } from "../../../../cli/options/options.ts";
import {
  applySettings,
  collectOptionNames,
  validateConfigFile,
} from "../../../../cli/options/settings.ts";
import { parseConfig } from "../../../../net/settings/config_file.ts";
import { proglog } from "../../support/proglog.ts";

const FILE = `
context: prod
timeout: 3s
retention-age: 7d
contexts:
  prod:
    addr: [log1:8400, log2:8400]
    as: alice
  test:
    addr: 127.0.0.1:9400
    timeout: 1s
`;

/**
 * Returns the settings that `proglog status` would use with FILE as the default
 * config file.
 */
async function statusWith(args: string[], env: Record<string, string> = {}) {
  const directory = Deno.makeTempDirSync();
  try {
    Deno.writeTextFileSync(join(directory, "config.yaml"), FILE);
    const program = await buildProgram();
    const status = program.commands.find((command) =>
      command.name() === "status"
    )!;
    status.parseOptions(args);
    const all: Record<string, string> = { CONFIG_DIR: directory, ...env };
    applySettings(status, {
      env: (name) => all[name],
      knownKeys: collectOptionNames(program),
    });
    const { addrs, timeoutMs, tls } = readClientOptions(status);
    return { addrs, timeoutMs, certificate: tls?.certFile.split("/").at(-1) };
  } finally {
    Deno.removeSync(directory, { recursive: true });
  }
}

Deno.test("a context selects the cluster and user, and overrides the top level of the file", async () => {
  assert.deepEqual(await statusWith([]), {
    addrs: ["log1:8400", "log2:8400"],
    timeoutMs: 3_000,
    certificate: "alice-client.pem",
  });
  const test = {
    addrs: ["127.0.0.1:9400"],
    timeoutMs: 1_000,
    certificate: "root-client.pem",
  };
  assert.deepEqual(await statusWith(["--context", "test"]), test);
  assert.deepEqual(await statusWith([], { PROGLOG_CONTEXT: "test" }), test);
  assert.equal(
    (await statusWith(["--context", "test", "--timeout", "9s"])).timeoutMs,
    9_000,
  );
  await assert.rejects(
    () => statusWith(["--context", "none"]),
    /no context "none" in .*config.yaml, which has prod, test/,
  );
});

Deno.test("applySettings() fails for a named context if there is no config file", async () => {
  const env = { CONFIG_DIR: "/nonexistent" };
  const error = /no context "staging".* not found/;
  await assert.rejects(() => statusWith(["--context", "staging"], env), error);
  await assert.rejects(
    () => statusWith([], { ...env, PROGLOG_CONTEXT: "staging" }),
    error,
  );
});

Deno.test("parseRemoteLog() uses only the settings of the named cluster", async () => {
  const directory = Deno.makeTempDirSync();
  try {
    const path = join(directory, "config.yaml");
    Deno.writeTextFileSync(
      path,
      FILE.replace("as: alice", "as: alice\n    cluster-id: abc"),
    );
    const program = await buildProgram();
    const copy = program.commands.find((command) => command.name() === "copy")!;
    copy.parseOptions(["--config-file", path]);
    applySettings(copy, {
      env: () => undefined,
      knownKeys: collectOptionNames(program),
    });
    const settingsOf = (location: string) => {
      const end = parseRemoteLog(copy, location);
      assert.ok(end, location);
      const { options: { addrs, clusterId }, log } = end;
      return { addrs, clusterId, log };
    };
    const other = { addrs: ["127.0.0.1:9400"], clusterId: undefined };
    assert.equal(parseRemoteLog(copy, "a/b"), undefined);
    assert.deepEqual(settingsOf("test/a/b"), { ...other, log: "a/b" });
    assert.deepEqual(settingsOf("127.0.0.1:9400/a"), { ...other, log: "a" });
    assert.deepEqual(settingsOf("https://127.0.0.1:9400/a"), {
      ...other,
      log: "a",
    });
  } finally {
    Deno.removeSync(directory, { recursive: true });
  }
});

Deno.test("validateConfigFile() reports every error in a file and suggests similar keys", async () => {
  const program = await buildProgram();
  assert.deepEqual(validateConfigFile(program, parseConfig(FILE, "f")), []);
  const errors = validateConfigFile(
    program,
    parseConfig(
      "retention-aeg: 7d\nrpc-port: x\nnode-name: [a, b]\ndata-dir: $X/a\ncontexts: {a: {ass: b}}",
      "f",
    ),
  );
  assert.match(errors[0]!, /unknown key retention-aeg in f. Did you mean/);
  assert.match(errors[1]!, /rpc-port in f cannot be used: "x"/);
  assert.match(errors[2]!, /node-name in f .*not a list/);
  assert.match(errors[3]!, /data-dir in f has \$X, .*shell/);
  assert.match(errors[4]!, /unknown key ass in f/);
});

Deno.test("validateConfigFile() accepts a value that only one of several commands accepts", async () => {
  const file = parseConfig(
    "http-addr: none\nretention-age: 0\nrate: 1MiB",
    "f",
  );
  assert.deepEqual(validateConfigFile(await buildProgram(), file), []);
});

Deno.test("buildConfigSchema() includes every option that a file may set, and contexts", async () => {
  const program = await buildProgram();
  const schema = buildConfigSchema(program) as {
    properties: Record<string, { type?: unknown; default?: unknown }>;
  };
  const names = Object.keys(schema.properties);
  assert.deepEqual(
    new Set(names),
    new Set([...collectOptionNames(program), "contexts"]),
  );
  assert.equal(schema.properties["insecure"]?.type, "boolean");
  const defaults = ["timeout", "rpc-port", "bind-addr", "fsync", "duration"]
    .map((name) => schema.properties[name]?.default);
  assert.deepEqual(defaults, [
    ...["10s", 8400, "127.0.0.1:8401", "always"],
    undefined, // The default differs between workloads.
  ]);
});

Deno.test("config show reads the file of --config-file and the context of --context", async () => {
  const path = Deno.makeTempFileSync();
  try {
    Deno.writeTextFileSync(path, FILE);
    const args = ["status", "--config-file", path, "--context", "test"];
    const { out } = await proglog(["config", "show", ...args]);
    assert.match(out, /^addr +127\.0\.0\.1:9400 +config file$/m);
  } finally {
    Deno.removeSync(path);
  }
});
