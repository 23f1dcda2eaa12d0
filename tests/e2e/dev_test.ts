/** Tests `proglog dev`, which runs a local cluster of three agents. */
import assert from "node:assert/strict";
import { kcat, scriptProgram } from "../interop/programs.ts";
import { testWith } from "../support/requirements.ts";
import { FIRST_PORT } from "../support/thread_id.ts";
import { program, until, Workspace } from "./support/process.ts";

/** A generous timeout, because three agents start at once on a busy machine. */
const OUTPUT_TIMEOUT_MS = 60_000;

Deno.test("dev survives the loss of an agent, rejects a second instance, and stops on SIGINT", async () => {
  await Workspace.use(async (workspace) => {
    const args = [
      "dev",
      "--dir",
      workspace.path("dev"),
      "--base-port",
      `${FIRST_PORT}`,
    ];
    const first = new CapturedProcess(workspace.spawn(args));
    try {
      await checkDevCluster(workspace, args, first);
    } finally {
      await first.stop();
    }
  });
});

async function checkDevCluster(
  workspace: Workspace,
  args: string[],
  first: CapturedProcess,
): Promise<void> {
  await first.untilPrinted("Three agents are running");
  await first.untilPrinted("Kafka clients connect to 127.0.0.1:");

  const second = await workspace.run(args);
  assert.equal(second.code, 1);
  assert.doesNotMatch(second.stdout, /Three agents are running/);
  assert.match(
    second.stderr,
    /node-\d exited, see its log above\. Stop the process/,
  );

  assert.match(first.text, /Unlike a plain `proglog agent`.*--auto-create/s);

  await killAgent(workspace.path("dev/node-1"));
  await first.untilPrinted("node-1 exited; the cluster works as long as");
  const exports = /^ +export (.*)$/m.exec(first.text)[1].split(" ");
  const env = Object.fromEntries(exports.map((text) => text.split("=")));
  const produced = await workspace.run(["produce", "x"], { env });
  assert.equal(produced.stdout, "0\n", produced.stderr);

  assert.equal(await first.stop(), 0);
  assert.doesNotMatch(first.text, /node-[23] exited/);
}

testWith(
  kcat(),
  "dev --kafka serves a default Kafka client, and keeps its records",
  async () => {
    await Workspace.use(async (workspace) => {
      const directory = workspace.path("dev");
      const args = [
        "dev",
        "--kafka",
        "--dir",
        directory,
        "--base-port",
        `${FIRST_PORT}`,
      ];
      for (
        const [script, expected] of [
          ["echo hello | kcat -P -b $0 -t greetings", ""],
          ["kcat -C -b $0 -t greetings -eq", "hello\n"],
        ]
      ) {
        const dev = new CapturedProcess(workspace.spawn(args));
        try {
          await dev.untilPrinted("serving Kafka clients");
          const [, address] = /kafka_addr=(\S+)/.exec(dev.text);
          const { code, stdout } = await new Deno.Command("sh", {
            args: ["-c", script, address],
            stderr: "inherit",
          }).output();
          assert.deepEqual(
            [code, new TextDecoder().decode(stdout)],
            [0, expected],
          );
        } finally {
          assert.equal(await dev.stop(), 0, dev.text);
        }
      }
    });
  },
);

testWith(
  scriptProgram(),
  "dev kills and restarts an agent on a key press, and stops when its terminal closes",
  async () => {
    await Workspace.use(async (workspace) => {
      const directory = workspace.path("dev");
      const port = `${FIRST_PORT}`;
      const args = ["dev", "--dir", directory, "--base-port", port];
      const terminal = new CapturedProcess(
        new Deno.Command("script", {
          args: ["-qec", [...program(), ...args].join(" "), "/dev/null"],
          env: { PROGLOG_RUNTIME_DIR: workspace.path("run") },
          stdin: "piped",
          stdout: "piped",
          stderr: "piped",
        }).spawn(),
      );
      try {
        await terminal.untilPrinted("Three agents are running");
        const keys = terminal.child.stdin.getWriter();
        const press = (key: string) =>
          keys.write(new TextEncoder().encode(key));
        const areRunning = (count: number) => async () =>
          (await findAgentPids(directory)).length === count;
        await press("2");
        await terminal.untilPrinted("node-2 was killed; press 2 to restart it");
        await until("two agents are running", areRunning(2));
        await press("2");
        await terminal.untilPrinted("node-2 is restarting");
        await until("three agents are running", areRunning(3));
        keys.releaseLock();
        terminal.child.kill("SIGKILL");
        await until(
          "no agent is running",
          async () => (await findAgentPids(directory)).length === 0,
        );
      } finally {
        for (const pid of await findAgentPids(directory)) {
          Deno.kill(pid, "SIGKILL");
        }
        await terminal.child.stdin.close().catch(() => undefined);
        await terminal.stop();
      }
    });
  },
);

/**
 * Kills the agent that uses a data directory. The agent is a child of `proglog
 * dev`, so its PID has to be looked up.
 */
async function killAgent(dataDirectory: string): Promise<void> {
  const [pid] = await findAgentPids(dataDirectory);
  assert.ok(pid, `no agent uses ${dataDirectory}`);
  Deno.kill(pid, "SIGKILL");
}

/**
 * Returns the PIDs of the agents whose data directory is `directory` or inside
 * it.
 */
async function findAgentPids(directory: string): Promise<number[]> {
  const found: number[] = [];
  for await (const { name } of Deno.readDir("/proc")) {
    if (!/^\d+$/.test(name)) continue;
    const line = await Deno.readTextFile(`/proc/${name}/cmdline`).catch(() =>
      ""
    );
    const args = line.split("\0");
    const usesDirectory = args.some((arg) =>
      arg === directory || arg.startsWith(`${directory}/`)
    );
    if (args.includes("agent") && usesDirectory) found.push(Number(name));
  }
  return found;
}

/** A child process and its combined stdout and stderr. */
class CapturedProcess {
  readonly child: Deno.ChildProcess;
  text = "";
  readonly #reading: Promise<unknown>;

  constructor(child: Deno.ChildProcess) {
    this.child = child;
    this.#reading = Promise.all(
      [child.stdout, child.stderr].map((stream) => this.#read(stream)),
    );
  }

  untilPrinted(text: string): Promise<void> {
    const hasPrinted = () => this.text.includes(text);
    return until(
      `the output contains "${text}"`,
      hasPrinted,
      OUTPUT_TIMEOUT_MS,
    );
  }

  /**
   * Sends SIGINT if the process is still running, and returns its exit code.
   */
  async stop(): Promise<number> {
    try {
      this.child.kill("SIGINT");
    } catch (error) {
      if (!(error instanceof TypeError)) throw error;
    }
    await this.#reading;
    return (await this.child.status).code;
  }

  async #read(stream: ReadableStream<Uint8Array<ArrayBuffer>>): Promise<void> {
    const decoded = stream.pipeThrough(new TextDecoderStream());
    for await (const chunk of decoded) this.text += chunk;
  }
}
