/**
 * Tests that the client library and the command line resolve connection
 * settings identically.
 */
import assert from "node:assert/strict";
import { Command } from "commander";
import { buildProgram } from "../../../cli/main.ts";
import { useLocalAgent } from "../../../cli/shared/local_agent.ts";
import {
  addClientOptions,
  readClientOptions,
} from "../../../cli/options/options.ts";
import {
  applySettings,
  collectOptionNames,
} from "../../../cli/options/settings.ts";
import {
  discoverCluster,
  findMisspeltSetting,
} from "../../../net/settings/discover.ts";
import { writeAgentRecord } from "../../../net/settings/local_agent.ts";

const CONFIG = `
context: prod
cluster-id: c1
addr: top
contexts:
  prod: { addr: [log1, "https://log2:9400"], as: alice }
  test: { addr: ":9400", insecure: yes }
  blank: { addr: }
  none: { addr: [] }
  number: { addr: ":9400", insecure: 1.0 }
  home: { tls-ca-file: ~/ca.pem }
`;

async function fromCommandLine(env, defaultAddress) {
  const command = addClientOptions(new Command()).exitOverride()
    .configureOutput({ writeErr: () => {} });
  command.setOptionValueWithSource("addr", [defaultAddress], "default");
  applySettings(command, { env, knownKeys: collectOptionNames(command) });
  await useLocalAgent(command, env);
  const { addrs, clusterId, tls } = readClientOptions(command);
  return { addrs, clusterId, tls };
}

Deno.test("discoverCluster() agrees with the command line", async (t) => {
  const root = await Deno.makeTempDir({ prefix: "proglog_discover_" });
  using agent = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  const address = { host: "127.0.0.1", port: agent.addr.port };
  // Port 0 is never reachable.
  const defaultAddress = { host: "127.0.0.1", port: 0 };
  const files = (directory: string, name = "root") => ({
    certFile: `${root}/${directory}/${name}-client.pem`,
    keyFile: `${root}/${directory}/${name}-client-key.pem`,
    caFile: `${root}/${directory}/ca.pem`,
  });
  await Deno.writeTextFile(`${root}/config.yaml`, CONFIG);
  await Deno.writeTextFile(`${root}/misspelt.yaml`, "adr: log1");
  await Deno.mkdir(`${root}/agent`);
  for (const path of Object.values(files("agent"))) {
    await Deno.writeTextFile(path, "pem");
  }
  const variables = { CONFIG_DIR: `${root}/agent`, PROGLOG_RUNTIME_DIR: root };
  writeAgentRecord(
    {
      name: "a",
      listenAddress: address,
      address,
      dataDirectory: "a",
      clusterId: "",
    },
    (name) => variables[name],
  );
  const file = { PROGLOG_CONFIG_FILE: `${root}/config.yaml` };
  const rows = {
    "the default": [{}, { addrs: ["127.0.0.1:0"], tls: files("own") }],
    "a local agent": [
      { PROGLOG_RUNTIME_DIR: root },
      { addrs: [`127.0.0.1:${address.port}`], tls: files("agent") },
    ],
    "variables": [
      { PROGLOG_ADDR: "a, b:1", PROGLOG_TLS_CA_FILE: "/ca" },
      { addrs: ["a:8400", "b:1"], tls: { ...files("own"), caFile: "/ca" } },
    ],
    "the default context": [file, {
      addrs: ["log1:8400", "log2:9400"],
      clusterId: "c1",
      tls: files("own", "alice"),
    }],
    "another context": [
      { ...file, PROGLOG_CONTEXT: "test" },
      { addrs: ["127.0.0.1:9400"], clusterId: "c1", tls: undefined },
    ],
    "variables override the file": [
      { ...file, PROGLOG_ADDR: "c", PROGLOG_AS: "bob" },
      { addrs: ["c:8400"], clusterId: "c1", tls: files("own", "bob") },
    ],
    "a number as a switch": [
      { ...file, PROGLOG_CONTEXT: "number" },
      { addrs: ["127.0.0.1:9400"], clusterId: "c1", tls: undefined },
    ],
    "an unexpanded path": [
      { ...file, PROGLOG_CONTEXT: "home" },
      /key tls-ca-file .*~/,
    ],
    "an unknown context": [{ ...file, PROGLOG_CONTEXT: "x" }, /no context "x"/],
    "a context without a config file": [
      { PROGLOG_CONTEXT: "test" },
      /no context "test".*own\/config.yaml was not/,
    ],
    "a remote agent without TLS": [
      { PROGLOG_ADDR: "log1", PROGLOG_INSECURE: "1" },
      /for loopback addresses only/,
    ],
    "a misspelt address": [
      { PROGLOG_CONFIG_FILE: `${root}/misspelt.yaml` },
      /unknown key adr in .*Did you mean addr/,
    ],
    "an invalid address": [{ PROGLOG_ADDR: "a b" }, /PROGLOG_ADDR/],
    "a quoted value": [{ PROGLOG_AS: '"bob"' }, /PROGLOG_AS/],
    "an invalid switch": [
      { PROGLOG_INSECURE: "x" },
      /must be true or false, not "x"/,
    ],
  };
  // The command line takes its default paths from the environment of the process.
  const get = Deno.env.get;
  try {
    for (const context of ["blank", "none"]) {
      const variables = { ...file, PROGLOG_CONTEXT: context };
      const env = (name) => variables[name];
      await assert.rejects(
        discoverCluster({ needs: "none", env }),
        /addr .* is empty/,
      );
    }
    for (const [name, [given, expected]] of Object.entries(rows)) {
      const all = {
        CONFIG_DIR: `${root}/own`,
        PROGLOG_RUNTIME_DIR: `${root}/none`,
        ...given,
      };
      const env = Deno.env.get = (name) => all[name];
      await t.step(name, async () => {
        for (
          const find of [
            () =>
              discoverCluster({ needs: "certificate", env, defaultAddress }),
            () => fromCommandLine(env, defaultAddress),
          ]
        ) {
          if (expected instanceof RegExp) await assert.rejects(find, expected);
          else {
            const found = await find();
            assert.deepEqual(found, { clusterId: undefined, ...expected });
          }
        }
      });
    }
  } finally {
    Deno.env.get = get;
    await Deno.remove(root, { recursive: true });
  }
});

Deno.test("findMisspeltSetting() recognizes misspellings, and no option of a command", async () => {
  assert.deepEqual(
    ["addrs", "Address", "contxt", "cluster_id"].map(findMisspeltSetting),
    ["addr", "addr", "context", "cluster-id"],
  );
  const options = [...collectOptionNames(await buildProgram())];
  assert.ok(options.includes("data-dir"));
  assert.deepEqual(options.filter(findMisspeltSetting), []);
  assert.ok(["insecur", "tls_ca_file", "tls-ca"].every(findMisspeltSetting));
});
