/**
 * Runs the commands and programs in the documentation against real agents and
 * checks their output. tests/scripts/code_blocks_test.ts lists the pages that
 * other tests cover.
 */
import assert from "node:assert/strict";
import { join } from "node:path";
import {
  generateMetricsPage,
  scrapeNewAgent,
} from "../../scripts/gen/metrics_page.ts";
import { readCodeBlocks } from "../support/code_blocks.ts";
import { allOf, type Requirement, testWith } from "../support/requirements.ts";
import { Terminal } from "../support/terminal.ts";
import { FIRST_PORT } from "../support/thread_id.ts";
import { type AgentProcess, program, Workspace } from "./support/process.ts";

const ROOT = join(import.meta.dirname ?? ".", "..", "..");

/** The expected output of each command, in page order. */
type ExpectedOutputs = readonly RegExp[];

/** The expected output of `certs init` and `agent`. */
const FIRST_STEPS: ExpectedOutputs = [/ca\.pem/, /serving/];
const BILL = "#!/bin/sh\ncat\necho\n";

/** A documentation page and how to test it. */
interface Page {
  readonly page: string;
  /** The zero-based indexes of the `sh` blocks that other tests cover. */
  readonly coveredElsewhere?: readonly number[];
  readonly expected: ExpectedOutputs;
  /** Setup commands that the page assumes have already been run. */
  readonly before?: readonly string[];
  readonly files?: Readonly<Record<string, string>>;
  /** Texts to replace in the commands, such as paths and ports. */
  readonly replacements?: Readonly<Record<string, string>>;
  readonly needs?: readonly Requirement[];
}

const ADDRESS = `127.0.0.1:${FIRST_PORT}`;
const START = ["proglog certs init", "proglog agent"];

const PAGES: readonly Page[] = [
  {
    page: "docs/logs.md",
    before: [
      ...START,
      "proglog produce one two",
      "proglog groups reset billing --topic default --to 0",
    ],
    files: { "bill.sh": BILL },
    expected: [
      // Logs
      /orders\/eu/,
      /^0\n$/,
      /orders\/eu/,
      /1 record/,
      /europe/,
      // Topics
      /created topic orders with 12 partitions/,
      /retention\.ms +2592000000/,
      /to 24 partitions/,
      /23 +orders\/23/,
      /^\d+:0\n$/,
      /anna +plums/,
      // Read
      /^two\n$/,
      /^one\ntwo\n$/,
      /^$/,
      /^one\ntwo\n/,
      // Cursors
      /^one\ntwo\n/,
      /^$/,
      /billing/,
      /would move cursor billing .*\n.*\nbilling +default +2 +0 /,
      // Consumer groups
      /billing +Empty/,
      /default +0 +0 +2 +2/,
      /would reset consumer group "billing"/,
      /orders +23 +- +0\s+reset consumer group/,
      /deleted cursor kafka\/billing of topic orders/,
      /deleted 0 consumer groups/,
      /deleted 1 consumer group/,
      // Retention
      /no records/,
      /no records are deleted/,
      // Compaction
      /newest record of each key/,
      /^0\n$/,
      /^1\n$/,
      /^Paris\n$/,
      /^2\n$/,
    ],
  },
  {
    page: "docs/recipes.md",
    coveredElsewhere: [0],
    before: [
      ...START,
      "cp contexts.yaml ~/.proglog/config.yaml",
      "proglog topics create orders --partitions 2",
    ],
    files: {
      "access.log": "GET /\n",
      "contexts.yaml":
        `contexts: { prod: { addr: "${ADDRESS}" }, backup: { addr: "${ADDRESS}" } }`,
    },
    // Both contexts name the same cluster, so the mirror needs another name.
    replacements: { "/var/log/nginx/": "", "backup/orders": "backup/mirror" },
    expected: [
      /added: user/,
      /0/,
      /removed/,
      /nginx/,
      /^0\n/m,
      /1 record/,
      /mirror/,
    ],
  },
  {
    page: "docs/work_queues.md",
    before: START,
    files: { "job.sh": BILL },
    expected: [
      /jobs/,
      /^0\n$/,
      /^1\n$/,
      /^send the invoice\n/,
      /workers +jobs/,
      /1 +delayed .* send a reminder/,
      /state +delayed/,
      /discarded job 1/,
      /1 +dead .*order was/,
      /retried job 1/,
      /would retry 0 jobs/,
      /workers/,
    ],
  },
  {
    page: "net/client/README.md",
    expected: FIRST_STEPS,
  },
  {
    page: "scripts/release/npm_readme.md",
    expected: [/Three agents are running/, /^0\n$/, /^hello\n$/, /Open http/],
  },
];

for (const entry of PAGES) {
  const { page, expected, before = [], files = {}, needs = [] } = entry;
  testWith(
    allOf(...needs),
    `${page}: the documented commands work`,
    () =>
      Workspace.use(async (workspace) => {
        const userShell = UserShell.create(workspace);
        for (const [name, text] of Object.entries(files)) {
          Deno.writeTextFileSync(userShell.path(name), text, { mode: 0o755 });
        }
        try {
          for (const line of before) {
            await userShell.type(line, /^/);
          }
          const remaining = [...expected];
          for (const line of await readCommands(entry)) {
            if (SETS_SHELL_STATE.test(line)) userShell.addToPreamble(line);
            else {await userShell.type(
                line,
                remaining.shift() ?? assert.fail(line),
              );}
          }
          assert.deepEqual(remaining, []);
        } finally {
          await userShell.close();
        }
      }),
  );
}

/** Returns the commands to run for a page, in page order. */
async function readCommands(
  { page, coveredElsewhere = [], replacements = {} }: Page,
): Promise<string[]> {
  let script = (await readCodeBlocks(page))
    .filter(({ language }) => language === "sh")
    .filter((_, index) => !coveredElsewhere.includes(index))
    .map(({ code }) => code).join("");
  for (const [documented, actual] of Object.entries(replacements)) {
    script = script.replaceAll(documented, actual);
  }
  return extractCommands(script);
}

/**
 * Returns the commands of a code block, with continuation lines joined and
 * comments removed.
 */
function extractCommands(block: string): string[] {
  return block.replace(/\\\n\s*/g, "").split("\n")
    .map((line) => line.replace(/(^| +)# .*/, ""))
    .filter((line) => line !== "");
}

/** Matches commands that run until they are interrupted. */
const RUNS_UNTIL_INTERRUPTED =
  /^(npx )?proglog (console|.*--follow|consume .*--cursor|work .*--exec)/;
/**
 * Matches commands that start a server, which keeps running for later commands.
 */
const STARTS_SERVER = /^(npx )?proglog (agent|dev)/;
/**
 * Matches commands that change the shell's state, and so are repeated before
 * each later command.
 */
const SETS_SHELL_STATE = /^(export|umask) /;

/**
 * A simulated user's shell, with its own home directory and ports, and with
 * `proglog` on the PATH.
 */
class UserShell {
  readonly #home: string;
  readonly #env: Record<string, string>;
  readonly #running: Terminal[] = [];
  #preamble = "";

  static create(workspace: Workspace): UserShell {
    const home = workspace.path("home");
    const bin = workspace.path("bin");
    for (const path of [home, bin]) Deno.mkdirSync(path);
    const write = (name: string, text: string) =>
      Deno.writeTextFileSync(join(bin, name), `#!/bin/sh\n${text}`, {
        mode: 0o755,
      });
    write("proglog", `exec ${program().join(" ")} "$@"\n`);
    write("npx", 'exec "$@"\n');
    return new UserShell(home, {
      PATH: `${bin}:${Deno.env.get("PATH")}`,
      HOME: home,
      DENO_DIR: denoDirectory(),
      // The executable is already unpacked there.
      XDG_CACHE_HOME: cacheDirectory(),
      PROGLOG_RPC_PORT: `${FIRST_PORT}`,
      PROGLOG_BASE_PORT: `${FIRST_PORT}`,
      PROGLOG_ADDR: ADDRESS,
      PROGLOG_BIND_ADDR: `127.0.0.1:${FIRST_PORT + 1}`,
      PROGLOG_HTTP_ADDR: "127.0.0.1:0",
    });
  }

  private constructor(home: string, env: Record<string, string>) {
    this.#home = home;
    this.#env = env;
  }

  path(name: string): string {
    return join(this.#home, name);
  }

  addToPreamble(line: string): void {
    this.#preamble += `${line}\n`;
  }

  async type(line: string, expected: RegExp): Promise<void> {
    const localLine = line.replace("localhost:8400", `localhost:${FIRST_PORT}`);
    const command = ["sh", "-euc", `${this.#preamble}${localLine}`];
    const options = { cwd: this.#home, env: this.#env };
    if (STARTS_SERVER.test(line)) await this.#stopServers();
    const terminal = Terminal.open(command, options);
    if (STARTS_SERVER.test(line)) this.#running.push(terminal);
    try {
      if (STARTS_SERVER.test(line)) {
        await terminal.waitForOutput(/serving|Three agents/);
      } else if (RUNS_UNTIL_INTERRUPTED.test(line)) {
        await terminal.waitForOutput(expected);
        // The shell exits with 130 on SIGINT.
        assert.ok([0, 130].includes(await terminal.interrupt()));
      } else assert.equal(await terminal.ended(), 0);
      assert.match(terminal.text, expected);
    } catch (cause) {
      await terminal.interrupt();
      throw new Error(`${line}\n${terminal.text}`, { cause });
    }
  }

  async #stopServers(): Promise<void> {
    for (const terminal of this.#running.splice(0)) await terminal.interrupt();
  }

  close(): Promise<void> {
    return this.#stopServers();
  }
}

/**
 * Returns Deno's cache directory, which must be passed on because the test
 * changes HOME.
 */
function denoDirectory(): string {
  return Deno.env.get("DENO_DIR") ?? join(cacheDirectory(), "deno");
}

/** Returns the cache directory of the user who runs the test. */
function cacheDirectory(): string {
  return Deno.env.get("XDG_CACHE_HOME") ??
    join(Deno.env.get("HOME") ?? "", ".cache");
}

/** The imports and definitions that the documented snippets assume. */
const BILLING = `import { createClient } from "${ROOT}/net/client/mod.ts";
const bill = (value) => console.log(new TextDecoder().decode(value));
const file = (name) => Deno.env.get("CONFIG_DIR") + "/" + name;
const tls = {
  certFile: file("root-client.pem"),
  keyFile: file("root-client-key.pem"),
  caFile: file("ca.pem"),
};
`;
const HOLDER = `const client = createClient({ addrs: ["127.0.0.1:8400"], tls });
const subscription = client.subscribe({ cursor: "worker" });
await subscription[Symbol.asyncIterator]().next();
`;
const BILLED = `await producer.send("billed");
console.log("done");
Deno.exit();
`;

Deno.test("docs/logs.md and docs/clients.md: the lookup, reader and fenced writer examples work", () =>
  Workspace.use(async (workspace) => {
    const agent = await workspace.agent();
    for (
      const command of [["produce", "one"], ["logs", "create", "bills"], [
        "logs",
        "create",
        "users",
        "--compact",
      ], ["produce", "--log", "users", "--key", "anna", "Paris"]]
    ) {
      const { code, stderr } = await workspace.run([
        ...command,
        ...agent.address,
      ]);
      assert.equal(code, 0, stderr);
    }
    const [reader, lookup, writer] = [
      ...await readCodeBlocks("docs/logs.md"),
      ...await readCodeBlocks("docs/clients.md"),
    ]
      .filter(({ language }) => language === "ts").map(({ code }) => code);
    const printValue = "console.log(offset, new TextDecoder().decode(value));";
    const programs = [
      { text: `${BILLING}${lookup}${printValue}`, expected: /^0 Paris\n$/ },
      { text: `${BILLING}${reader}`, expected: /^one\n$/ },
      { text: `${BILLING}${HOLDER}${writer}${BILLED}`, expected: /^done\n$/ },
    ];
    for (const { text, expected } of programs) {
      await runProgram(workspace, agent, { text, expected });
    }
  }));

/** Runs a documented program until it prints the expected output. */
async function runProgram(
  workspace: Workspace,
  { rpcPort }: AgentProcess,
  { text, expected }: { readonly text: string; readonly expected: RegExp },
): Promise<void> {
  const file = workspace.path("program.js");
  const address = `127.0.0.1:${rpcPort}`;
  Deno.writeTextFileSync(file, text.replace("127.0.0.1:8400", address));
  const config = ["--no-check", "--config", join(ROOT, "deno.json")];
  const terminal = Terminal.open(
    [Deno.execPath(), "run", "-A", "--quiet", ...config, file],
    {
      cwd: workspace.directory,
      env: { CONFIG_DIR: workspace.path("config") },
    },
  );
  await terminal.waitForOutput(expected);
  await terminal.interrupt();
}

const MAILING =
  `const client = createClient({ addrs: ["127.0.0.1:8400"], tls });
const send = bill;
`;

Deno.test("docs/work_queues.md: the worker example works", () =>
  Workspace.use(async (workspace) => {
    const agent = await workspace.agent();
    for (const command of ["logs create jobs", "produce hello --log jobs"]) {
      const args = [...command.split(" "), ...agent.address];
      const { code, stderr } = await workspace.run(args);
      assert.equal(code, 0, stderr);
    }
    const worker = (await readCodeBlocks("docs/work_queues.md"))
      .find(({ language }) => language === "ts");
    const text = `${BILLING}${MAILING}${worker?.code}`;
    await runProgram(workspace, agent, { text, expected: /^hello\n$/ });
  }));

Deno.test("CONTRIBUTING.md: the commands install a pre-commit hook", () =>
  Workspace.use(async ({ directory }) => {
    Deno.mkdirSync(join(directory, ".git/hooks"), { recursive: true });
    const [block] = await readCodeBlocks("CONTRIBUTING.md");
    const terminal = Terminal.open(["sh", "-euc", block?.code ?? ""], {
      cwd: directory,
    });
    assert.equal(await terminal.ended(), 0, terminal.text);
    const hook = join(directory, ".git/hooks/pre-commit");
    assert.match(Deno.readTextFileSync(hook), /^#!\/bin\/sh\ndeno fmt --check/);
    assert.equal(Deno.statSync(hook).mode! & 0o100, 0o100);
  }));

Deno.test("generateMetricsPage() lists every metric of a new agent", async () => {
  const scrape = await scrapeNewAgent();
  const page = generateMetricsPage(scrape);
  assert.deepEqual(
    page.match(/(?<=^\| `)\w+/gm),
    scrape.match(/(?<=^# TYPE )\w+/gm),
  );
  assert.match(
    page,
    /`proglog_build_info` \| gauge \| version, runtime \| Always 1/,
  );
});
