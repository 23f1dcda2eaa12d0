/** Tests `runShell`, and the signal handling of the process that calls it. */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { listInProc, listWithPs } from "../../../net/os/process_table.ts";
import {
  describeExit,
  isProgramMissing,
  runShell,
} from "../../../net/os/shell.ts";
import { until } from "../../e2e/support/process.ts";
import { LINUX, testWith } from "../../support/requirements.ts";

const OS = new URL("../../../net/os", import.meta.url);
const NO_INPUT = { input: new Uint8Array(0), env: {} };
const HOUR_MS = 3_600_000;

async function inDirectory(test) {
  const directory = await Deno.makeTempDir({ prefix: "proglog_shell_" });
  try {
    await test((name) => join(directory, name));
  } finally {
    await Deno.remove(directory, { recursive: true });
  }
}

async function readPid(path) {
  const read = () => existsSync(path) ? Deno.readTextFileSync(path) : "";
  await until(`${path} has a pid`, () => read().endsWith("\n"));
  return Number(read());
}

/** Reports whether a process is running. */
const isRunning = (pid) =>
  listInProc().some((it) => it.pid === pid && !it.isZombie);

/**
 * Runs `source` in a new process, with `run(command, options)` and `onSignal`
 * in scope.
 */
function spawnProgram(source, wrapper = []) {
  const program = `import { runShell } from "${OS}/shell.ts";
    import { onSignal } from "${OS}/process.ts";
    const run = (command, options) => runShell(command, {
      input: new Uint8Array(0), env: {}, isDetached: true, ...options });
    ${source};
    Deno.exit(0);`;
  const [first, ...args] = [...wrapper, Deno.execPath(), "eval", program];
  const stdio = { stdin: "null", stdout: "piped", stderr: "piped" };
  return new Deno.Command(first, { args, ...stdio }).spawn();
}

Deno.test("runShell() reports how the command exited, even if it ignores a large input", async () => {
  const input = new Uint8Array(4 * 1024 * 1024);
  const rows = [
    ["test $(wc -c) -eq 4194304", "exited with status 0"],
    ["exit 3", "exited with status 3"],
    ["./missing 2>/dev/null", "exited with status 127 (not found)"],
    ["/dev/null 2>/dev/null", "exited with status 126 (not executable)"],
    ["kill -KILL $$", "was killed by SIGKILL"],
  ];
  for (const [command, expected] of rows) {
    const result = await runShell(command, {
      input,
      env: {},
      isDetached: true,
    });
    assert.equal(describeExit(result), expected);
  }
});

Deno.test("runShell() throws a clear error if the shell cannot start", async () => {
  const options = { ...NO_INPUT, env: { PATH: "/nonexistent" } };
  await assert.rejects(runShell("true", options), {
    code: "unavailable",
    message: /^Cannot start a shell for the command: /,
  });
});

Deno.test("isProgramMissing() checks only a plain first word", async () => {
  const missing = ["./missing.sh a", "no-such-program", "/dev/null", "/tmp"];
  const others = ["cat", "/bin/sh -c x", "exit 127", "A=1 x", "$X", "if x"];
  for (const command of [...missing, ...others]) {
    const expected = missing.includes(command);
    assert.equal(await isProgramMissing(command), expected, command);
  }
});

for (const isDetached of [true, false]) {
  const mode = isDetached ? "detached" : "attached";
  const start = (command, options) => {
    const terminate = new AbortController();
    const result = runShell(`exec 2>/dev/null; ${command}`, {
      ...{ ...NO_INPUT, isDetached, ...options },
      terminate: terminate.signal,
    });
    return { result, terminate: () => terminate.abort() };
  };

  Deno.test(`runShell() waits for the cleanup of a terminated grandchild, ${mode}`, () =>
    inDirectory(async (path) => {
      const child = `trap "sleep 0.2; touch ${path("clean")}; exit" TERM; ` +
        `echo $$ >${path("pid")}; while :; do sleep 0.05; done`;
      const command = start(`sh -c '${child}' & wait`);
      await readPid(path("pid"));
      command.terminate();
      const { wasTerminated, signal } = await command.result;
      assert.deepEqual([wasTerminated, signal], [true, "SIGTERM"]);
      assert.ok(existsSync(path("clean")));
    }));

  testWith(
    LINUX,
    `runShell() kills a grandchild that ignores SIGTERM, ${mode}`,
    async () => {
      const afterGrace = { graceMs: 50 };
      const onRequest = { graceMs: HOUR_MS, kill: AbortSignal.abort() };
      for (const options of [afterGrace, onRequest]) {
        await inDirectory(async (path) => {
          const child = `trap "" TERM; echo $$ >${path("pid")}; exec sleep 600`;
          const command = start(`sh -c '${child}' & wait`, options);
          const pid = await readPid(path("pid"));
          command.terminate();
          await command.result;
          assert.equal(isRunning(pid), false);
        });
      }
    },
  );
}

Deno.test("runShell() returns when the shell exits, and keeps relaying a background process's stderr", () =>
  inDirectory(async (path) => {
    // The background process holds stderr and a full stdin until the run has returned.
    const command =
      `exec 3<&0; (until test -e ${path("go")}; do sleep 0.02; done; ` +
      `echo late >&2; touch ${path("end")}) <&3 & echo reason >&2; exit 3`;
    const { stdout, stderr } = await spawnProgram(`
      const result = await run(${
        JSON.stringify(command)
      }, { input: new Uint8Array(1e6) });
      console.log(String(result.code), result.lastErrorLine);
      await run("touch ${path("go")}; until test -e ${
        path("end")
      }; do sleep 0.02; done");
    `).output();
    const text = new TextDecoder();
    assert.equal(text.decode(stdout), "3 reason\n");
    assert.equal(text.decode(stderr), "reason\nlate\n");
  }));

Deno.test("runShell() relays stderr unchanged, and a stalled reader does not block the event loop", async () => {
  const child = spawnProgram(String.raw`
    const running = run("head -c 1000000 /dev/zero | tr '\\0' x >&2; printf '\\r50%%\\rcaf\\351\\n\\n' >&2");
    await run("sleep 0.2");
    console.log("responsive");
    console.log((await running).lastErrorLine);
    console.log(String((await run("head -c 200000 /dev/zero | tr '\\0' y >&2")).lastErrorLine.length))`);
  let stdout = "";
  const reading = (async () => {
    for await (const chunk of child.stdout) stdout += Buffer.from(chunk);
  })();
  await until("the program runs while stderr is full", () => stdout !== "");
  const stderr = Buffer.concat(await Array.fromAsync(child.stderr));
  await reading;
  assert.equal(stdout, "responsive\ncaf\ufffd\n4096\n");
  await child.status;
  assert.ok(
    stderr.toString("latin1") ===
      `${"x".repeat(1_000_000)}\r50%\rcaf\xe9\n\n${"y".repeat(200_000)}`,
  );
});

testWith(
  LINUX,
  "onSignal() keeps an ignored SIGHUP ignored, also in commands, unless it is overridden",
  async () => {
    const child = spawnProgram(
      `const hangUp = async () => {
        const { code } = await run("kill -HUP $PPID $$; sleep 0.1");
        console.log("exit " + code);
      };
      onSignal(["SIGTERM"], () => {});
      await hangUp();
      onSignal(["SIGHUP"], () => console.log("handled"));
      await hangUp()`,
      ["nohup"],
    );
    const reloading = spawnProgram(
      `await new Promise((resolve) => {
        setInterval(() => {}, 1000);
        onSignal(["SIGHUP"], resolve, { handlesIgnoredHangup: true });
        Deno.kill(Deno.pid, "SIGHUP");
      })`,
      ["nohup"],
    );
    const { stdout } = await child.output();
    assert.equal(new TextDecoder().decode(stdout), "exit 0\nexit 0\n");
    assert.equal((await reloading.output()).code, 0);
  },
);

testWith(
  LINUX,
  "listInProc() and listWithPs() find this process's parent",
  () => {
    for (const list of [listInProc, listWithPs]) {
      const self = list().find(({ pid }) => pid === Deno.pid);
      assert.equal(self?.parentPid, Deno.ppid);
    }
  },
);
