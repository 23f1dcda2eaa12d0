// Tests of how options are read from flags, the environment and config files.

import assert from "node:assert/strict";
import { Command, CommanderError } from "commander";
import {
  addAgentOptions,
  readAgentOptions,
} from "../../../cli/commands/agent/agent_options.ts";
import { buildProgram } from "../../../cli/main.ts";
import {
  applySettings,
  collectOptionNames,
} from "../../../cli/options/settings.ts";
import { repeatableOption } from "../../../cli/options/options.ts";
import {
  blankSettings,
  findMisspelledVariables,
} from "../../../cli/options/environment.ts";
import type { AgentOptions } from "../../../net/agent/agent_config.ts";

interface Sources {
  readonly args?: string[];
  readonly env?: Record<string, string>;
  readonly file?: string;
}

/**
 * Reads the agent options from all sources. Returns the message if there is a
 * usage error.
 */
function parseAgentOptions(
  { args = [], env = {}, file }: Sources,
): AgentOptions | string {
  const path = Deno.makeTempFileSync({ suffix: ".yaml" });
  if (file !== undefined) Deno.writeTextFileSync(path, file);
  let errors = "";
  const home = { HOME: "/home/u", ...env } as Record<string, string>;
  const command = addAgentOptions(new Command("agent"), (name) => home[name])
    .exitOverride().configureOutput({ writeErr: (text) => errors += text });
  command.hook("preAction", () =>
    applySettings(command, {
      env: (name) => home[name],
      knownKeys: collectOptionNames(command),
    }));
  let options: AgentOptions | undefined;
  command.action(() => {
    options = readAgentOptions(command);
  });
  try {
    const config = file === undefined ? [] : ["--config-file", path];
    command.parse([...args, ...config], { from: "user" });
  } catch (error) {
    if (!(error instanceof CommanderError)) throw error;
    return errors.replaceAll(path, "FILE").trim();
  } finally {
    Deno.removeSync(path);
  }
  return options ?? "no action";
}

function parseValidOptions(given: Sources): AgentOptions {
  const options = parseAgentOptions(given);
  assert.ok(typeof options !== "string", String(options));
  return options;
}

Deno.test("a retention limit of none or 0 means no limit, in every source", () => {
  const given = (value: string): Sources[] => [
    { args: ["--retention-bytes", value, "--retention-age", value] },
    {
      env: { PROGLOG_RETENTION_BYTES: value, PROGLOG_RETENTION_AGE: value },
    },
    { file: `retention-bytes: ${value}\nretention-age: ${value}` },
  ];
  for (const from of [...given("none"), ...given("0")]) {
    const { retentionBytes, retentionAgeMs } = parseValidOptions(from);
    assert.deepEqual([retentionBytes, retentionAgeMs], [Infinity, Infinity]);
  }
});

Deno.test("readAgentOptions() returns the documented defaults", () => {
  const options = parseValidOptions({});
  assert.equal(options.dataDirectory, "/home/u/.local/state/proglog");
  assert.equal(options.nodeName, Deno.hostname());
  assert.deepEqual(options.bindAddress, { host: "127.0.0.1", port: 8401 });
  assert.deepEqual(options.rpcAddress, { host: "127.0.0.1", port: 8400 });
  assert.deepEqual(options.joinSeeds, []);
  assert.equal(options.bootstrap, false);
  assert.deepEqual(options.fsync, { kind: "always" });
  assert.ok(options.security.kind === "tls");
  assert.equal(options.security.server.certFile, "/home/u/.proglog/server.pem");
  assert.equal(options.security.peer.keyFile, "/home/u/.proglog/peer-key.pem");
  assert.equal(options.security.acl.modelFile, "/home/u/.proglog/model.conf");
});

Deno.test("readAgentOptions() looks for security files in $CONFIG_DIR", () => {
  const { security } = parseValidOptions({
    env: { CONFIG_DIR: "/etc/proglog" },
  });
  assert.ok(security.kind === "tls");
  assert.equal(security.acl.policyFile, "/etc/proglog/policy.csv");
});

Deno.test("applySettings() prefers a flag, then the environment, then the file, then the default", () => {
  const all: Sources = {
    args: ["--rpc-port", "1"],
    env: { PROGLOG_RPC_PORT: "2" },
    file: "rpc-port: 3",
  };
  const { args: _, ...noFlag } = all;
  const portOf = (given: Sources) => parseValidOptions(given).rpcAddress.port;
  assert.equal(portOf(all), 1);
  assert.equal(portOf(noFlag), 2);
  assert.equal(portOf({ file: "rpc-port: 3" }), 3);
  assert.equal(portOf({}), 8400);
});

Deno.test("applySettings() reads the ACL model under the name of its flag", () => {
  for (
    const given of [
      { args: ["--acl-model-file", "/m"] },
      { env: { PROGLOG_ACL_MODEL_FILE: "/m" } },
      { file: "acl-model-file: /m" },
    ]
  ) {
    const { security } = parseValidOptions(given);
    assert.equal(security.kind === "tls" && security.acl.modelFile, "/m");
  }
});

Deno.test("readAgentOptions() disables HTTP for --http-addr none", () => {
  const { httpAddress } = parseValidOptions({ args: ["--http-addr", "none"] });
  assert.equal(httpAddress, undefined);
  assert.equal(parseValidOptions({}).httpAddress?.port, 8402);
});

Deno.test("readAgentOptions() enables Kafka only with an address", () => {
  assert.equal(parseValidOptions({}).kafkaAddress, undefined);
  const disabled = parseValidOptions({ args: ["--kafka-addr", "none"] });
  assert.equal(disabled.kafkaAddress, undefined);
  const options = parseValidOptions({
    args: ["--kafka-addr", "0.0.0.0:9092", "--kafka-partitions", "12"],
    env: { PROGLOG_ADVERTISE_KAFKA_ADDR: "broker.test:19092" },
  });
  assert.deepEqual(options.kafkaAddress, [{ host: "0.0.0.0", port: 9092 }]);
  assert.deepEqual(options.advertiseKafkaAddress, [{
    host: "broker.test",
    port: 19092,
  }]);
  assert.equal(options.kafkaPartitions, 12);
});

Deno.test("readAgentOptions() rejects unsafe or unusable Kafka settings", () => {
  const rows: [string[], RegExp][] = [
    [
      ["--insecure", "--kafka-addr", "0.0.0.0:9092"],
      /loopback addresses only, and --kafka-addr/,
    ],
    [["--advertise-kafka-addr", "0.0.0.0:9092"], /Kafka clients cannot reach/],
    [["--kafka-partitions", "0"], /--kafka-partitions/],
    [["--kafka-rack", "zone a"], /is not a rack/],
  ];
  for (const [args, message] of rows) {
    assert.match(String(parseAgentOptions({ args })), message);
  }
});

Deno.test("readAgentOptions() selects KMS for a key, and rejects unusable settings of the archive", () => {
  const { storeSettings } = parseValidOptions({
    args: ["--s3-kms-key", "alias/logs"],
  });
  assert.deepEqual(storeSettings, {
    usesInstanceRole: false,
    encryption: { algorithm: "aws:kms", kmsKey: "alias/logs" },
    stallTimeoutMs: undefined,
  });
  const rows: [string[], RegExp][] = [
    [["--s3-kms-key", "k", "--s3-encryption", "AES256"], /does not apply/],
    [["--s3-kms-key", "a b"], /Invalid KMS key/],
    [["--s3-encryption", "kms"], /AES256, aws:kms, aws:kms:dsse/],
    [["--s3-credentials", "imds"], /environment, ec2/],
    [["--archive-timeout", "0"], /use 1s to 1h/],
  ];
  for (const [args, message] of rows) {
    assert.match(String(parseAgentOptions({ args })), message);
  }
});

Deno.test("applySettings() reads every agent option from the environment and from a file", () => {
  const command = addAgentOptions(new Command("agent"));
  const values: Record<string, string> = {
    "bind-addr": "127.0.0.1:1",
    "rpc-addr": "127.0.0.1:1",
    "advertise-addr": "127.0.0.1:1",
    "advertise-rpc-addr": "127.0.0.1:1",
    "http-addr": "127.0.0.1:1",
    "kafka-addr": "127.0.0.1:1",
    "advertise-kafka-addr": "127.0.0.1:1",
    "kafka-defaults": "true",
    "kafka-partitions": "3",
    "kafka-offload": "never",
    "kafka-rack": "zone-a",
    "kafka-session-lifetime": "1h",
    "transaction-timeout-max": "15m",
    "transactional-id-expiry": "30d",
    "group-expiry": "60d",
    "access-max-age": "5m",
    "left-grace": "1h",
    "join-timeout": "1s",
    "bootstrap-expect": "3",
    "failed-reap": "1h",
    "election-timeout": "1500ms",
    "force-election-after": "10m",
    "feature-level-pin": "5",
    "rpc-port": "1",
    "join": "a:1",
    "start-join-addrs": "a:1",
    "bootstrap": "true",
    "insecure": "true",
    "fsync": "never",
    "segment-bytes-max": "1MiB",
    "segment-age-max": "1h",
    "retention-bytes": "1MiB",
    "retention-age": "1h",
    "scrub-rate": "2MiB",
    "local-bytes": "64MiB",
    "memory-budget": "1GiB",
    "pack-cache": "16MiB",
    "s3-credentials": "ec2",
    "s3-encryption": "AES256",
    "archive-timeout": "1m",
    "message-bytes-max": "1MiB",
    "record-bytes-max": "1MiB",
    "trace-percent": "1",
    "log-level": "error",
    "log-format": "json",
    "auto-create": "true",
    "cors-origin": "https://a.example",
    "limit": "*:requests=5",
    "disk-free-min": "1GiB",
  };
  const text = JSON.stringify(parseValidOptions({}));
  const ignoredAlone = ["config-file", "gossip-key-file", "trace-percent"];
  for (const name of collectOptionNames(command)) {
    if (ignoredAlone.includes(name)) continue;
    const value = values[name] ?? "/some/value";
    const variable = `PROGLOG_${name.toUpperCase().replaceAll("-", "_")}`;
    const fromEnv = JSON.stringify(
      parseValidOptions({ env: { [variable]: value } }),
    );
    const fromFile = JSON.stringify(
      parseValidOptions({ file: `${name}: "${value}"` }),
    );
    assert.notEqual(fromEnv, text, name);
    assert.equal(fromFile, fromEnv, name);
  }
});

Deno.test("applySettings() reads lists and JSON", () => {
  const expected = ["a:1", "b:2"];
  for (
    const given of [
      { args: ["--join", "a:1", "--join", "b:2"] },
      { args: ["--join", "a:1", "--start-join-addrs", "b:2"] },
      { env: { PROGLOG_JOIN: "a:1, b:2" } },
      { file: "join:\n  - a:1\n  - b:2\n" },
      { file: '{"join": ["a:1", "b:2"]}' },
    ]
  ) assert.deepEqual(parseValidOptions(given).joinSeeds, expected);
});

Deno.test("applySettings() parses boolean values", () => {
  assert.equal(
    parseValidOptions({ env: { PROGLOG_INSECURE: "false" } }).security.kind,
    "tls",
  );
  assert.equal(
    parseValidOptions({ env: { PROGLOG_INSECURE: "1" } }).security.kind,
    "insecure",
  );
  assert.equal(
    parseValidOptions({ file: "insecure: false" }).security.kind,
    "tls",
  );
});

Deno.test("applySettings() reads the path of the config file from the environment", () => {
  const path = Deno.makeTempFileSync();
  Deno.writeTextFileSync(path, "node-name: from-file\n");
  assert.equal(
    parseValidOptions({ env: { PROGLOG_CONFIG_FILE: path } }).nodeName,
    "from-file",
  );
  Deno.removeSync(path);
});

Deno.test("applySettings() and readAgentOptions() reject invalid values with a reason", () => {
  const rows: [string, Sources, RegExp][] = [
    [
      "unknown key",
      { file: "acl-mode-file: /m" },
      /unknown key acl-mode-file in FILE. Did you mean acl-model-file\?/,
    ],
    [
      "unknown key without a similar one",
      { file: "zzz: 1" },
      /unknown key zzz in FILE.$/,
    ],
    [
      "bad value in the environment",
      { env: { PROGLOG_RPC_PORT: "x" } },
      /variable PROGLOG_RPC_PORT .*"x" .* integer/,
    ],
    [
      "bad value in the file",
      { file: "retention-age: 5" },
      /key retention-age in FILE .*duration "5"/,
    ],
    [
      "bad boolean",
      { env: { PROGLOG_INSECURE: "maybe" } },
      /must be true or false, not "maybe"/,
    ],
    [
      "bad choice",
      { env: { PROGLOG_LOG_LEVEL: "loud" } },
      /PROGLOG_LOG_LEVEL cannot be used: Allowed choices are debug/,
    ],
    [
      "bad policy",
      { args: ["--fsync", "sometimes"] },
      /use always, never or interval:MS/,
    ],
    ["--insecure on a non-loopback address", {
      args: ["--insecure", "--bind-addr", "0.0.0.0:8401"],
    }, /loopback .* --bind-addr is 0.0.0.0/],
    [
      "bound to all addresses",
      {
        args: ["--bind-addr", "0.0.0.0:8401"],
      },
      /at 0.0.0.0: .* --advertise-addr/,
    ],
    [
      "clients and peers bound to all addresses",
      {
        args: ["--rpc-addr", "[::]:8400"],
      },
      /at ::: .* --advertise-rpc-addr/,
    ],
    [
      "insecure rpc",
      { args: ["--insecure", "--rpc-addr", "10.0.0.1:1"] },
      /--rpc-addr is 10.0.0.1/,
    ],
  ];
  for (const [name, given, message] of rows) {
    const result = parseAgentOptions(given);
    assert.ok(typeof result === "string", name);
    assert.match(result, message, name);
  }
});

Deno.test("applySettings() rejects unexpanded shell syntax and suggests the correct value", () => {
  const existing = Deno.makeTempDirSync();
  Deno.mkdirSync(`${existing}/data `);
  Deno.mkdirSync(`${existing}/data`);
  const rows: [Sources, string | RegExp][] = [
    [
      { env: { PROGLOG_DATA_DIR: '"/data"' } },
      /variable PROGLOG_DATA_DIR .*quotes .*PROGLOG_DATA_DIR=\/data$/,
    ],
    [
      { env: { PROGLOG_DATA_DIR: "~/x" } },
      /use PROGLOG_DATA_DIR=\/home\/u\/x$/,
    ],
    [{ env: { PROGLOG_DATA_DIR: "${HOME}/x" } }, /DIR=\/home\/u\/x$/],
    [
      { env: { PROGLOG_DATA_DIR: "/data\r" } },
      /Windows line ending.*DIR=\/data$/,
    ],
    [
      { env: { PROGLOG_NODE_NAME: "log1 # first" } },
      /trailing comment.*NAME=log1$/,
    ],
    [
      { env: { PROGLOG_RPC_PORT: "'8400'" } },
      /quotes .*PROGLOG_RPC_PORT=8400$/,
    ],
    [
      { env: { PROGLOG_INSECURE: '"true"' } },
      /quotes .*PROGLOG_INSECURE=true$/,
    ],
    [
      { env: { PROGLOG_LOG_LEVEL: "info " } },
      /trailing whitespace.*LOG_LEVEL=info$/,
    ],
    [
      { env: { PROGLOG_RETENTION_AGE: "7d # a week" } },
      /trailing comment.*AGE=7d$/,
    ],
    [
      { args: ["--data-dir=~/x"] },
      /--data-dir begins with "~", .*: use \/home\/u\/x$/,
    ],
    [
      { args: ["--rpc-port", "1", "--rpc-addr", "127.0.0.1:2"] },
      /--rpc-port has no effect/,
    ],
    [{ args: ["--data-dir", ""] }, /--data-dir is empty$/],
    [{ args: ["--node-name=$(POD_NAME)"] }, /has \$\(POD_NAME\), which only/],
    [{ file: "data-dir: ~/x" }, /the key data-dir in FILE begins with "~"/],
    [
      { args: ["--data-dir", `${existing}/data `] },
      /use .*\/data; both paths exist/,
    ],
  ];
  try {
    for (const [given, message] of rows) {
      const result = parseAgentOptions(given);
      assert.ok(typeof result === "string", JSON.stringify(given));
      if (typeof message === "string") assert.equal(result, message);
      else assert.match(result, message);
    }
  } finally {
    Deno.removeSync(existing, { recursive: true });
  }
  const options = parseValidOptions({
    env: { PROGLOG_JOIN: "a:1, b:2 " },
    args: ["--data-dir", "/my data #1"],
  });
  assert.deepEqual(options.joinSeeds, ["a:1", "b:2"]);
  assert.equal(options.dataDirectory, "/my data #1");
  assert.equal(
    parseValidOptions({ args: ["--data-dir", "x/../data"] }).dataDirectory,
    `${Deno.cwd()}/data`,
  );
});

Deno.test("applySettings() accepts an unexpanded path that exists", () => {
  const parent = Deno.makeTempDirSync();
  const path = `${parent}/\${HOME}/data`;
  Deno.mkdirSync(path, { recursive: true });
  try {
    const sources = [
      { args: ["--data-dir", path] },
      { env: { PROGLOG_DATA_DIR: path } },
      { file: `data-dir: ${path}` },
    ];
    for (const given of sources) {
      assert.equal(parseValidOptions(given).dataDirectory, path);
    }
  } finally {
    Deno.removeSync(parent, { recursive: true });
  }
});

Deno.test("applySettings() ignores the variables that Kubernetes sets for a Service", () => {
  const env = {
    PROGLOG_RPC_PORT: "tcp://10.0.0.1:8400",
    PROGLOG_RPC_SERVICE_HOST: "10.0.0.1",
    PROGLOG_RPC_PORT_8400_TCP_ADDR: "10.0.0.1",
  };
  assert.equal(parseValidOptions({ env }).rpcAddress.port, 8400);
  assert.deepEqual(findMisspelledVariables(env, ["rpc-port", "http-addr"]), []);
});

Deno.test("blankSettings() clears the user's settings but keeps machine directories", () => {
  const variables = {
    PROGLOG_CONFIG_DIR: "/etc/proglog",
    PROGLOG_RPC_ADDR: "10.0.0.1:8400",
    PROGLOG_CACHE_DIR: "/var/cache/proglog",
    HOME: "/home/u",
  };
  const env = { ...variables, ...blankSettings(variables) };
  assert.equal(parseValidOptions({ env }).rpcAddress.host, "127.0.0.1");
  assert.equal(env.PROGLOG_CACHE_DIR, "/var/cache/proglog");
  assert.equal(env.PROGLOG_CONFIG_DIR, "");
});

Deno.test("findMisspelledVariables() suggests the intended variable", () => {
  const known = collectOptionNames(addAgentOptions(new Command("agent")));
  const suggestionFor = (name: string) =>
    findMisspelledVariables({ [name]: "x" }, known)[0]?.intended;
  assert.equal(suggestionFor("PROGLOG_DATADIR"), "PROGLOG_DATA_DIR");
  assert.equal(
    suggestionFor("PROGLOG_RETENTION_AGES"),
    "PROGLOG_RETENTION_AGE",
  );
  assert.equal(
    suggestionFor("PROGLOG_BOOTSTRAP_EXPECTED"),
    "PROGLOG_BOOTSTRAP_EXPECT",
  );
  for (
    const name of [
      "PROGLOG_DATA_DIR",
      "PROGLOG_IMAGE",
      "PROGLOG_VERSION",
      "DATADIR",
    ]
  ) assert.equal(suggestionFor(name), undefined, name);
});

Deno.test("applySettings() accepts a list in the file only for a repeatable option", () => {
  const command = new Command("produce")
    .addOption(
      repeatableOption(
        "--header <name=value>",
        "",
        (text) => ({ ok: true, value: text }),
      ),
    )
    .addOption(
      repeatableOption(
        "--file <path>",
        "",
        (text) => ({ ok: true, value: text }),
      ),
    )
    .option("--key <text>")
    .option("--config-file <path>");
  const path = Deno.makeTempFileSync();
  try {
    Deno.writeTextFileSync(
      path,
      "header: [a=1, 'b=2,3']\nfile:\n  - x y\n  - z\n",
    );
    command.setOptionValueWithSource("configFile", path, "cli");
    const sources = {
      env: () => undefined,
      knownKeys: collectOptionNames(command),
    };
    applySettings(command, sources);
    const { header, file } = command.opts();
    assert.deepEqual(
      { header, file },
      { header: ["a=1", "b=2,3"], file: ["x y", "z"] },
    );
    Deno.writeTextFileSync(path, "key: [a, b]\n");
    command.exitOverride().configureOutput({ writeErr: () => undefined });
    assert.throws(
      () => applySettings(command, sources),
      /key .* not a list/,
    );
  } finally {
    Deno.removeSync(path);
  }
  assert.deepEqual(parseValidOptions({ file: "join: []" }).joinSeeds, []);
});

Deno.test("readAgentOptions() derives the advertised RPC address from --advertise-addr", () => {
  const args = ["--bind-addr", "0.0.0.0:8401", "--advertise-addr", "log1:9401"];
  const advertised = (more: string[]) =>
    parseValidOptions({ args: [...args, ...more] }).advertiseRpcAddress;
  assert.deepEqual(advertised([]), { host: "log1", port: 8400 });
  assert.deepEqual(advertised(["--rpc-port", "9400"]), {
    host: "log1",
    port: 9400,
  });
  assert.deepEqual(advertised(["--advertise-rpc-addr", "public:443"]), {
    host: "public",
    port: 443,
  });
  assert.equal(parseValidOptions({}).advertiseRpcAddress, undefined);
});

Deno.test("readAgentOptions() reads the three fsync policies", () => {
  const policyOf = (text: string) =>
    parseValidOptions({ args: ["--fsync", text] }).fsync;
  assert.deepEqual(policyOf("always"), { kind: "always" });
  assert.deepEqual(policyOf("never"), { kind: "never" });
  assert.deepEqual(policyOf("interval:50"), {
    kind: "interval",
    intervalMs: 50,
  });
});

Deno.test("readAgentOptions() disables gossip encryption for --gossip-key-file none", () => {
  const keyFileOf = (...args: string[]) =>
    parseValidOptions({ args }).gossipKeyFile;
  assert.match(keyFileOf() ?? "", /gossip\.key$/);
  assert.equal(keyFileOf("--gossip-key-file", "none"), undefined);
});

Deno.test("applySettings() does not set options that are restricted to the command line", async () => {
  const values: Record<string, string> = {
    PROGLOG_KEY: "sensor-7",
    PROGLOG_FOLLOW: "true",
    PROGLOG_FORCE: "true",
    PROGLOG_LOG: "orders",
    HOME: "/nonexistent",
  };
  const optionsOf = async (...path: string[]) => {
    let command = await buildProgram(path[0]);
    for (const name of path) {
      command = command.commands.find((child) => child.name() === name) ??
        assert.fail(name);
    }
    const env = (name: string) => values[name];
    applySettings(command, { env, knownKeys: new Set() });
    return command.opts();
  };
  const consume = await optionsOf("consume");
  assert.deepEqual([consume["key"], consume["log"]], [undefined, "orders"]);
  assert.equal((await optionsOf("produce"))["follow"], undefined);
  assert.equal((await optionsOf("backup", "take"))["force"], false);
  assert.equal((await optionsOf("backup", "restore"))["log"], undefined);
});

Deno.test("a string setting in YAML keeps its literal text", () => {
  const names = [
    "1e3",
    "0x1F",
    "0o17",
    "007",
    "no",
    "1.10",
    "+1",
    "True",
    ".inf",
    "12345678901234567890",
  ];
  for (const name of names) {
    assert.equal(
      parseValidOptions({ file: `node-name: ${name}\n` }).nodeName,
      name,
    );
  }
  const old = "%YAML 1.1\n---\nnode-name: no\nauto-create: on\n";
  const { nodeName, autoCreate } = parseValidOptions({ file: old });
  assert.deepEqual([nodeName, autoCreate], ["no", true]);
});

Deno.test("a numeric setting in YAML accepts every form of a YAML number", () => {
  const file =
    "rpc-port: 0x1F90\nsegment-bytes-max: 1e9\nbootstrap-expect: +3\nauto-create: True\n";
  const options = parseValidOptions({ file });
  assert.deepEqual(
    [
      options.rpcAddress.port,
      options.segmentBytesMax,
      options.bootstrapExpect,
      options.autoCreate,
    ],
    [8080, 1e9, 3, true],
  );
  assert.match(
    parseAgentOptions({ file: "rpc-port: 1e9\n" }),
    /"1e9" is not an integer/,
  );
});

Deno.test("a seed without a port uses the default gossip port", () => {
  const { joinSeeds } = parseValidOptions({
    args: ["--join", "log1,10.0.0.1,[fd00::1],log2:9"],
  });
  assert.deepEqual(joinSeeds, [
    "log1:8401",
    "10.0.0.1:8401",
    "[fd00::1]:8401",
    "log2:9",
  ]);
  for (
    const seed of ["http://log1:8401", "fd00::1", "fd00::a", "log1:", "log1,"]
  ) {
    assert.match(
      parseAgentOptions({ args: ["--join", seed] }),
      /use a form such as 10.0.0.1:8401/,
      seed,
    );
  }
});
