/**
 * Tests the npm package as a user gets it: packed, installed, and used on Node
 * against a real agent. The examples in its README are run verbatim.
 */
import assert from "node:assert/strict";
import { basename, join } from "node:path";
import { packClient } from "../../scripts/release/pack.ts";
import { program, Workspace } from "../e2e/support/process.ts";
import { listCalls } from "../net/client/public_calls.mjs";
import { readCodeBlocks } from "../support/code_blocks.ts";
import { testWith } from "../support/requirements.ts";
import { INTEROP_DIRECTORY, nodeRuntime } from "./programs.ts";

const README = join(INTEROP_DIRECTORY, "../../net/client/README.md");
const node = nodeRuntime();

/**
 * Runs `test` in a new project that has installed the package from its tarball.
 */
async function withProject(
  test: (project: Project) => Promise<void>,
): Promise<void> {
  await Workspace.use(async (workspace) => {
    const directory = workspace.path("project");
    await Deno.mkdir(directory);
    const tarball = join(directory, "client.tgz");
    await packClient(tarball);
    await Deno.writeTextFile(join(directory, "package.json"), "{}");
    await run("npm", ["install", "--no-audit", "--no-fund", tarball], {
      cwd: directory,
    });
    await test(new Project(workspace, directory));
  });
}

/** An npm project directory in which the test writes and runs programs. */
class Project {
  readonly workspace: Workspace;
  readonly #directory: string;

  constructor(workspace: Workspace, directory: string) {
    this.workspace = workspace;
    this.#directory = directory;
  }

  async write(name: string, text: string): Promise<void> {
    await Deno.writeTextFile(join(this.#directory, name), text);
  }

  run(program: string, args: string[], address = ""): Promise<string> {
    const env = {
      CONFIG_DIR: this.workspace.path("config"),
      PROGLOG_ADDR: address,
    };
    return run(program, args, { cwd: this.#directory, env });
  }
}

async function run(
  program: string,
  args: string[],
  options: Deno.CommandOptions,
): Promise<string> {
  const { success, stdout, stderr } = await new Deno.Command(program, {
    args,
    stdin: "null",
    ...options,
  }).output();
  const text = new TextDecoder();
  assert.ok(success, `${program}: ${text.decode(stderr)}`);
  return text.decode(stdout);
}

/** Runs the program of docs/clients.md on Node, up to its first record. */
async function runGuideExample(
  project: Project,
  address: string,
): Promise<void> {
  const { workspace } = project;
  const proglog = (line: string) =>
    workspace.run([...line.split(" "), "--addr", address]);
  await proglog("topics create events");
  const user = await proglog("users create app --grant produce,consume:events");
  await project.write("app.token", user.stdout);
  await project.write("ca.pem", workspace.readCredentials().ca);
  const { name, code } = (await readCodeBlocks("docs/clients.md"))
    .find(({ name }) => name === "client.mjs");
  const once = code.replace("record.ack();", "$& break;");
  await project.write(
    name,
    `${once.replace("127.0.0.1:8400", address)}await client.close();`,
  );
  assert.equal(await project.run(node.path, [name]), "0 from Node\n");
}

/** Runs the rows of public_calls.mjs, which has one for every public call. */
async function runPublicCalls(project: Project): Promise<void> {
  for (const path of ["client_calls.mjs", "../net/client/public_calls.mjs"]) {
    await project.write(
      basename(path),
      await Deno.readTextFile(join(INTEROP_DIRECTORY, path)),
    );
  }
  const executable = project.workspace.path("proglog");
  const command = program().map((word) => `'${word}'`).join(" ");
  await Deno.writeTextFile(executable, `#!/bin/sh\nexec ${command} "$@"\n`, {
    mode: 0o755,
  });
  const printed = await project.run(node.path, [
    "client_calls.mjs",
    executable,
  ]);
  assert.deepEqual(printed.trimEnd().split("\n"), Object.keys(listCalls()));
}

/** Returns the JavaScript code blocks of a page, in order. */
async function readExamples(page: string): Promise<string[]> {
  const text = await Deno.readTextFile(page);
  return [...text.matchAll(/```js.*\n([\s\S]*?)```/g)].map(([, code = ""]) =>
    code
  );
}

/** The programs in examples/libraries and their expected output. */
const LIBRARY_EXAMPLES = [
  ["memberlist", /member_join web2\n\[ 'web1 alive', 'web2 alive' \]/],
  ["log", /^one\ntwo\n$/],
  ["raft", /^agreed on hello\n$/],
] as const;

const CONSUME = `
import { createClient, isProglogError, outcomeOf } from "@proglog/client";
import { readFileSync } from "node:fs";
const pem = (name) => readFileSync(process.env.CONFIG_DIR + "/" + name, "utf8");
const addrs = [process.env.PROGLOG_ADDR];
const tls = { cert: pem("root-client.pem"), key: pem("root-client-key.pem"), ca: pem("ca.pem") };
const client = createClient({ addrs, tls });
const producer = client.producer();
const acks = [];
for (let i = 0; i < 300; i++) {
  await producer.waitForCapacity();
  acks.push(producer.send({ value: new Uint8Array([i & 255]), key: new TextEncoder().encode("k" + i) }));
}
await Promise.all(acks);
await producer.close();
let sum = 0, count = 0;
for await (const record of client.records()) { sum += record.value[0]; count++; }
console.log(count, sum);
for await (const record of client.subscribe({ cursor: "reader" })) {
  record.ack();
  if (record.offset === 4) break;
}
for await (const { cursor, nextOffset } of client.cursors.list()) {
  console.log(cursor, nextOffset);
}
const nobody = createClient({ addrs, tls: { ...tls, cert: pem("nobody-client.pem"), key: pem("nobody-client-key.pem") } });
await nobody.produce("x").catch((error) =>
  console.log(isProglogError(error), error.code, outcomeOf(error)));
await nobody.close();
await client.close();
`;

const TOKEN = `
import { createClient } from "@proglog/client";
process.env.PROGLOG_CONFIG_FILE = "config.yaml";
const client = createClient({ token: process.argv[2] });
console.log((await client.produce("x")).offset);
await client.close();
`;

/**
 * Checks that a UDP socket bound to the IPv6 wildcard address can reach an
 * IPv4-only peer.
 */
const BOTH_FAMILIES = `
import { createMemberlist } from "@proglog/client/memberlist";
let report;
const received = new Promise((resolve) => report = resolve);
const b = await createMemberlist({ name: "b", bindAddr: "127.0.0.1:0", network: "local",
  onEvent: (event) => event.kind === "user_event" && report(event.name) });
const a = await createMemberlist({ name: "a", bindAddr: "[::]:0", advertiseAddr: "127.0.0.1:0", network: "local" });
await a.join(["127.0.0.1:" + b.local.port]);
a.userEvent({ name: "by UDP", payload: new Uint8Array(0), canCoalesce: false });
const late = setTimeout(() => report("nothing"), 5_000);
console.log(await received);
clearTimeout(late);
await a.stop();
await b.stop();
`;

const TYPES = `
import { createClient, type LogRecord, ProglogError } from "@proglog/client";
import { Log } from "@proglog/client/log";
import { createMemberlist, type MemberView } from "@proglog/client/memberlist";
import { Raft } from "@proglog/client/raft";
import { createResumableStore, type ResumableStore } from "@proglog/client/resumable";
import { startTestAgent } from "@proglog/client/testing";
await using agent = await startTestAgent();
await using client = createClient({ addrs: [agent.addr] });
const records: AsyncGenerator<LogRecord> = client.records();
const views: MemberView[] = (await createMemberlist({ name: "a", bindAddr: "h:1" })).members();
const wrong: string = new ProglogError("locked", "x").code === "locked" ? "a" : "b";
// @ts-expect-error No such code
new ProglogError("none", "x");
const store: ResumableStore = createResumableStore({ url: "http://127.0.0.1:1" });
void [records, views, wrong, Log, Raft, store];
`;

const LOG = `
import { createDisk, createRandom, Log } from "@proglog/client/log";
const options = { disk: createDisk(), directory: "log", random: createRandom() };
const { log } = await Log.open(options);
await Log.open(options).catch((error) => console.log(error.code));
await log.close();
const again = await Log.open(options);
await again.log.close();
console.log("open again");
`;

testWith(
  node,
  "the npm package works on Node as documented",
  (t) =>
    withProject(async (project) => {
      const agent = await project.workspace.agent();
      const address = `127.0.0.1:${agent.rpcPort}`;
      const programs = await readExamples(README);
      const [first = "", memberlist = ""] = [programs[0], programs.at(-1)];

      await t.step("the first README example runs on Node", async () => {
        await project.write("first.mjs", first);
        const printed = await project.run(node.path, ["first.mjs"], address);
        assert.equal(printed, "appended at 0\n0 hello\n");
      });
      await t.step(
        "every public call runs on Node",
        () => runPublicCalls(project),
      );
      await t.step("the same example runs on Deno", async () => {
        const printed = await project.run(
          Deno.execPath(),
          ["run", "-A", "first.mjs"],
          address,
        );
        assert.equal(printed, "appended at 1\n0 hello\n1 hello\n");
      });
      await t.step("producers, inline PEM and error codes work", async () => {
        await project.write("consume.mjs", CONSUME);
        const printed = await project.run(node.path, ["consume.mjs"], address);
        const sum = 2 * 104 + 255 * 128 + (43 * 44) / 2;
        const expectedOutput =
          `302 ${sum}\nreader 5\ntrue permission_denied not_done\n`;
        assert.equal(printed, expectedOutput);
      });
      await t.step(
        "the example of docs/clients.md runs",
        () => runGuideExample(project, address),
      );
      await t.step("a config file and a token work", async () => {
        const { workspace } = project;
        const issued = await workspace.run(["tokens", "issue", "root"]);
        const { rpcPort } = await workspace.agent({
          name: "tokens",
          args: ["--tokens-file", workspace.path("config/tokens")],
        });
        await project.write("config.yaml", `addr: 127.0.0.1:${rpcPort}`);
        await project.write("token.mjs", TOKEN);
        const args = ["token.mjs", issued.stdout];
        assert.equal(await project.run(node.path, args), "0\n");
      });
      await t.step("the README's memberlist example runs", async () => {
        await project.write("list.mjs", memberlist);
        const printed = await project.run(node.path, ["list.mjs"]);
        assert.match(printed, /name: 'a'[\s\S]*status: 'alive'/);
      });
      await t.step(
        "a dual-stack memberlist reaches an IPv4 peer",
        async () => {
          await project.write("families.mjs", BOTH_FAMILIES);
          const printed = await project.run(node.path, ["families.mjs"]);
          assert.equal(printed, "by UDP\n");
        },
      );
      await t.step("the log engine locks its directory", async () => {
        await project.write("log.mjs", LOG);
        const program = ["run", "-A", "log.mjs"];
        const printed = await project.run(Deno.execPath(), program);
        assert.equal(printed, "locked\nopen again\n");
        assert.equal(await project.run(node.path, ["log.mjs"]), printed);
      });
      for (const [name, expected] of LIBRARY_EXAMPLES) {
        const file = `${name}.mjs`;
        await t.step(`examples/libraries/${file}`, async () => {
          const example = join(
            INTEROP_DIRECTORY,
            "../../examples/libraries",
            file,
          );
          await project.write(file, await Deno.readTextFile(example));
          assert.match(await project.run(node.path, [file]), expected);
        });
      }
      await t.step("every entry point has types", async () => {
        await project.write("types.ts", TYPES);
        await project.run(Deno.execPath(), ["check", "types.ts"]);
      });
    }),
);
