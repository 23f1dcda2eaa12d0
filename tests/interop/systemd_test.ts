/**
 * What systemd itself says of our unit, and an agent in what the unit leaves it
 * of the system. No service manager has to run.
 */
import assert from "node:assert/strict";
import { join } from "node:path";
import { program, until, Workspace } from "../e2e/support/process.ts";
import { allOf, testWith } from "../support/requirements.ts";
import {
  here,
  ownProc,
  PYTHON,
  pythonSeccomp,
  systemdAnalyze,
} from "./programs.ts";
import { freePort } from "../support/free_port.ts";

const UNIT = join(here, "../../deploy/systemd/proglog.service");
/** Of 100, where 0 is shut in most. */
const EXPOSURE_MAX = 20;
const START_TIMEOUT_MS = 120_000;

async function analyze(...args: string[]) {
  const { success, stdout, stderr } = await new Deno.Command(
    "systemd-analyze",
    { args },
  ).output();
  const text = new TextDecoder();
  return { success, said: text.decode(stderr), table: text.decode(stdout) };
}

testWith(
  systemdAnalyze(),
  "the unit shuts its agent in: exposure below 2.0 of 10",
  async () => {
    const threshold = `--threshold=${EXPOSURE_MAX}`;
    const { success, table } = await analyze(
      ...["security", "--offline=true", "--no-pager", threshold, UNIT],
    );
    assert.ok(success, table);
  },
);

Deno.test("the unit starts a failed agent again without a limit, and does not spin", async () => {
  const unit = await Deno.readTextFile(UNIT);
  const [, general = "", service = ""] = unit.split(/^\[\w+\]$/m);
  assert.match(general, /^StartLimitIntervalSec=0$/m);
  assert.match(service, /^Restart=on-failure$/m);
  const [, seconds] = /^RestartSec=(\d+)$/m.exec(service) ?? [];
  assert.ok(Number(seconds) >= 2, `RestartSec=${seconds}`);
});

testWith(
  systemdAnalyze(),
  "systemd understands each line of the unit",
  async () => {
    const directory = Deno.makeTempDirSync({ prefix: "proglog_unit_" });
    try {
      const unit = join(directory, "proglog.service");
      const text = await Deno.readTextFile(UNIT);
      // It looks whether the program is there, and the page of the manual.
      const installed = text.replace("/usr/local/bin/proglog", "/bin/true");
      await Deno.writeTextFile(unit, installed);
      const { said } = await analyze("verify", "--man=no", unit);
      const ours = said.split("\n").filter((line) => line.includes("proglog"));
      assert.deepEqual(ours, []);
    } finally {
      Deno.removeSync(directory, { recursive: true });
    }
  },
);

/** Of /proc only processes, as ProcSubset=pid has it; then the filter, then us. */
const ENTER = 'mount -t proc -o subset=pid proc /proc && exec "$@"';

testWith(
  allOf(systemdAnalyze(), pythonSeccomp(), ownProc()),
  "an agent works with the system calls that the unit allows, and the configuration of docs/deployment.md",
  async () => {
    await Workspace.use(async (workspace) => {
      const file = workspace.path("agent.yaml");
      await Deno.writeTextFile(file, await configuration());
      const filtered = [PYTHON, join(here, "systemd/filtered.py"), UNIT];
      const child = new Deno.Command("unshare", {
        args: [
          ...["--mount", "sh", "-c", ENTER, "enter", ...filtered],
          ...[...program(), "agent", "--config-file", file],
          ...["--data-dir", workspace.path("data"), "--rpc-port", "0"],
        ],
        env: { CONFIG_DIR: workspace.path("config") },
        stdout: "null",
        stderr: "piped",
      }).spawn();
      let log = "";
      const reading = child.stderr.pipeThrough(new TextDecoderStream())
        .pipeTo(new WritableStream({ write: (text) => void (log += text) }));
      try {
        const address = /serving .*rpc_addr=(\S+)/;
        await until("it serves", () => address.test(log), START_TIMEOUT_MS);
        const to = ["--addr", address.exec(log)?.[1] ?? ""];
        const { stdout, stderr } = await workspace.run(["produce", "x", ...to]);
        assert.equal(stdout, "0\n", stderr);
      } finally {
        child.kill("SIGTERM");
        const { code } = await child.status;
        await reading;
        assert.equal(code, 0, log);
      }
    });
  },
);

/** That of the page, for one node on this machine. */
async function configuration(): Promise<string> {
  const page = await Deno.readTextFile(join(here, "../../docs/deployment.md"));
  const [, text = ""] = /agent\.yaml <<END\n([^]*?)END/.exec(page) ?? [];
  assert.match(text, /^bind-addr: 10.*^bootstrap-expect: 3$.*^join: \[log1/ms);
  const port = await freePort();
  return text.replace(/(?<=^bind-addr: ).*$/m, `127.0.0.1:${port}`)
    .replace(/(?<=^join: ).*$/m, `localhost:${port}`)
    .replace(/(?<=^bootstrap-expect: ).*$/m, "1");
}
