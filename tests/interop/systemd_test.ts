/**
 * Validates the systemd unit with `systemd-analyze`, and runs an agent under
 * the unit's restrictions. No running service manager is needed.
 */
import assert from "node:assert/strict";
import { join } from "node:path";
import { program, until, Workspace } from "../e2e/support/process.ts";
import { allOf, testWith } from "../support/requirements.ts";
import {
  DEBIAN_PYTHON,
  INTEROP_DIRECTORY,
  procMounts,
  pythonSeccomp,
  systemdAnalyze,
} from "./programs.ts";
import { freePort } from "../support/free_port.ts";

const UNIT = join(INTEROP_DIRECTORY, "../../deploy/systemd/proglog.service");
/** Maximum exposure score, on a scale from 0 (fully sandboxed) to 100. */
const EXPOSURE_MAX = 20;
const START_TIMEOUT_MS = 120_000;

async function analyze(...args: string[]) {
  const { success, stdout, stderr } = await new Deno.Command(
    "systemd-analyze",
    { args },
  ).output();
  const text = new TextDecoder();
  return { success, warnings: text.decode(stderr), table: text.decode(stdout) };
}

testWith(
  systemdAnalyze(),
  "the unit has a security exposure of at most 2.0 out of 10",
  async () => {
    const threshold = `--threshold=${EXPOSURE_MAX}`;
    const { success, table } = await analyze(
      ...["security", "--offline=true", "--no-pager", threshold, UNIT],
    );
    assert.ok(success, table);
  },
);

Deno.test("the unit restarts a failed agent indefinitely, with a delay", async () => {
  const unit = await Deno.readTextFile(UNIT);
  const [, general = "", service = ""] = unit.split(/^\[\w+\]$/m);
  assert.match(general, /^StartLimitIntervalSec=0$/m);
  assert.match(service, /^Restart=on-failure$/m);
  const [, seconds] = /^RestartSec=(\d+)$/m.exec(service) ?? [];
  assert.ok(Number(seconds) >= 2, `RestartSec=${seconds}`);
});

testWith(
  systemdAnalyze(),
  "the unit passes systemd-analyze verify",
  async () => {
    const directory = Deno.makeTempDirSync({ prefix: "proglog_unit_" });
    try {
      const unit = join(directory, "proglog.service");
      const text = await Deno.readTextFile(UNIT);
      // `verify` checks that the executable and the man page exist.
      const installed = text.replace("/usr/local/bin/proglog", "/bin/true");
      await Deno.writeTextFile(unit, installed);
      const { warnings } = await analyze("verify", "--man=no", unit);
      const relevant = warnings.split("\n").filter((line) =>
        line.includes("proglog")
      );
      assert.deepEqual(relevant, []);
    } finally {
      Deno.removeSync(directory, { recursive: true });
    }
  },
);

/** Mounts /proc as `ProcSubset=pid` does, then executes its arguments. */
const ENTER = 'mount -t proc -o subset=pid proc /proc && exec "$@"';

testWith(
  allOf(systemdAnalyze(), pythonSeccomp(), procMounts()),
  "an agent runs under the unit's system call filter with the configuration of docs/deployment.md",
  async () => {
    await Workspace.use(async (workspace) => {
      const file = workspace.path("agent.yaml");
      await Deno.writeTextFile(file, await documentedConfig());
      const filtered = [
        DEBIAN_PYTHON,
        join(INTEROP_DIRECTORY, "systemd/filtered.py"),
        UNIT,
      ];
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
        await until(
          "the agent is serving",
          () => address.test(log),
          START_TIMEOUT_MS,
        );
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

/**
 * Returns the documented configuration, adapted to a single node on loopback.
 */
async function documentedConfig(): Promise<string> {
  const page = await Deno.readTextFile(
    join(INTEROP_DIRECTORY, "../../docs/deployment.md"),
  );
  const [, text = ""] = /echo '(.*)' > \S+agent\.yaml/.exec(page) ?? [];
  assert.match(text, /^kafka-addr: /);
  return `${text.replace(/ .*/, " 127.0.0.1:0")}
bind-addr: 127.0.0.1:${await freePort()}
`;
}
