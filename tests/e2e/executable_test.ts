/**
 * Tests the self-extracting executable as a user runs it: unpacking into the
 * cache, passing arguments and signals, and handling errors.
 */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { join } from "node:path";
import { compile } from "../../scripts/release/compile.ts";
import { buildSelfExtracting } from "../../scripts/release/self_extracting.ts";
import { VERSION } from "../../net/version.ts";
import { seededBytes } from "../support/seed.ts";

/**
 * An executable in a temporary directory, and the environment to run it with.
 */
interface Installation {
  readonly executable: string;
  readonly root: string;
  readonly env: Record<string, string>;
}

/**
 * Builds an executable in a temporary directory and calls `run` with a minimal
 * environment.
 */
async function withExecutable(
  build: (path: string) => Promise<unknown> | void,
  run: (installation: Installation) => Promise<void>,
): Promise<void> {
  const root = Deno.makeTempDirSync();
  const executable = join(root, "proglog");
  try {
    await build(executable);
    const env = {
      PATH: Deno.env.get("PATH") ?? "/usr/bin:/bin",
      HOME: join(root, "home"),
      TMPDIR: root,
      CONFIG_DIR: join(root, "config"),
      NO_COLOR: "1",
    };
    await run({ executable, root, env });
  } finally {
    Deno.removeSync(root, { recursive: true });
  }
}

async function start({ executable, env }: Installation, ...args: string[]) {
  const { code, stdout, stderr } = await new Deno.Command(executable, {
    args,
    env,
    clearEnv: true,
    stdin: "null",
  }).output();
  const decode = (bytes: Uint8Array) => new TextDecoder().decode(bytes);
  return { code, out: decode(stdout), err: decode(stderr) };
}

/**
 * Returns the inode and modification time of the cached runtime, which change
 * if it is unpacked again.
 */
function cachedRuntime({ env }: Installation) {
  const cache = join(env["HOME"] ?? "", ".cache/proglog");
  const [key] = [...Deno.readDirSync(cache)];
  const { ino, mtime } = Deno.statSync(join(cache, key?.name ?? "", "deno"));
  return { ino, mtime };
}

/**
 * A program that prints its arguments and stdin, or prints its PID and waits.
 */
const ECHO = `
  if (Deno.args[0] === "wait") {
    console.log(Deno.pid);
    setInterval(() => undefined, 1000);
  } else {
    const text = await new Response(Deno.stdin.readable).text();
    console.log(JSON.stringify([Deno.args, text]));
    Deno.exit(7);
  }
`;

/**
 * A runtime that delegates to the installed Deno, which would take seconds to
 * compress. Its incompressible padding makes up most of the executable.
 */
const RUNTIME = Buffer.concat([
  Buffer.from(`#!/bin/sh\nexec '${Deno.execPath()}' "$@"\n`),
  seededBytes(2 * 1024 * 1024),
]);

/**
 * Writes a self-extracting executable that contains `ECHO` instead of proglog.
 */
function writeEcho(path: string): void {
  const executable = buildSelfExtracting({
    runtime: RUNTIME,
    program: new TextEncoder().encode(ECHO),
    version: "0.0.0",
  });
  Deno.writeFileSync(path, executable, { mode: 0o755 });
}

/** Writes the self-extracting proglog. It copies `PROGLOG_BIN` if that is one. */
async function writeProgram(output: string): Promise<void> {
  const path = Deno.env.get("PROGLOG_BIN");
  const bytes = path ? Deno.readFileSync(path) : new Uint8Array(0);
  if (new TextDecoder().decode(bytes.subarray(0, 2)) === "#!") {
    Deno.writeFileSync(output, bytes, { mode: 0o755 });
  } else await compile({ output, kind: "self-extracting" });
}

const ECHOED = { code: 7, out: '[[],""]\n', err: "" };

Deno.test("the executable unpacks once, passes on exit codes, and creates certificates", () =>
  withExecutable(
    writeProgram,
    async (installation) => {
      const first = await start(installation, "--version");
      assert.deepEqual(first, { code: 0, out: `${VERSION}\n`, err: "" });
      const unpacked = cachedRuntime(installation);
      assert.deepEqual(await start(installation, "--version"), first);
      assert.deepEqual(cachedRuntime(installation), unpacked, "unpacked again");

      const init = await start(installation, "certs", "init");
      assert.equal(init.code, 0, init.err);
      assert.equal(
        Deno.statSync(join(installation.root, "config/ca.pem")).isFile,
        true,
      );
      assert.equal((await start(installation, "certs", "init")).code, 1);
      assert.equal((await start(installation, "nonsense")).code, 2);
      assert.equal((await start(installation, "completion", "bash")).code, 0);
    },
  ));

Deno.test("buildSelfExtracting() unpacks once when several processes start at the same time", () =>
  withExecutable(writeEcho, async (installation) => {
    const starts = [1, 2, 3].map((n) => start(installation, String(n)));
    const results = await Promise.all(starts);
    assert.deepEqual(
      results.map(({ out }) => JSON.parse(out)[0]),
      [["1"], ["2"], ["3"]],
    );
    const cache = join(installation.root, "home/.cache/proglog");
    const keys = [...Deno.readDirSync(cache)];
    assert.equal(keys.length, 1);
    const files = [...Deno.readDirSync(join(cache, keys[0]?.name ?? ""))].map((
      { name },
    ) => name);
    assert.deepEqual(files.filter((name) => name !== "deno_dir").sort(), [
      "deno",
      "proglog.js",
    ]);
  }));

Deno.test("buildSelfExtracting() runs the new program after an upgrade to one of equal size and version", () =>
  withExecutable(() => undefined, async (installation) => {
    for (const build of [1, 2]) {
      const executable = buildSelfExtracting({
        runtime: RUNTIME,
        program: Buffer.from(`console.log("build ${build}");`),
        version: "0.0.0",
      });
      Deno.writeFileSync(installation.executable, executable, { mode: 0o755 });
      assert.equal((await start(installation)).out, `build ${build}\n`);
    }
  }));

Deno.test("buildSelfExtracting() passes arguments, input, exit code and signals", () =>
  withExecutable(
    writeEcho,
    async (installation) => {
      const { executable, env } = installation;
      const options = {
        env,
        clearEnv: true,
        stdin: "piped",
        stdout: "piped",
      } as const;
      const args = ["a b", "$HOME", "", "--version", "*"];
      const child = new Deno.Command(executable, { ...options, args }).spawn();
      const writer = child.stdin.getWriter();
      await writer.write(new TextEncoder().encode("in\n"));
      await writer.close();
      const { code, stdout } = await child.output();
      assert.equal(code, 7);
      assert.deepEqual(JSON.parse(new TextDecoder().decode(stdout)), [
        args,
        "in\n",
      ]);

      const waiting = new Deno.Command(executable, {
        ...options,
        args: ["wait"],
      }).spawn();
      await waiting.stdin.close();
      const reader = waiting.stdout.getReader();
      const { value } = await reader.read();
      assert.equal(Number(new TextDecoder().decode(value)), waiting.pid);
      Deno.kill(waiting.pid, "SIGKILL");
      assert.equal((await waiting.status).signal, "SIGKILL");
      await reader.cancel();
    },
  ));

Deno.test("buildSelfExtracting() works without HOME, and reports an unwritable cache directory", () =>
  withExecutable(writeEcho, async (installation) => {
    const { HOME: _, ...envWithoutHome } = installation.env;
    const temporary = join(installation.root, "tmp");
    Deno.mkdirSync(temporary);
    const without = await start({
      ...installation,
      env: { ...envWithoutHome, TMPDIR: temporary },
    });
    assert.deepEqual(without, ECHOED);
    assert.equal([...Deno.readDirSync(temporary)].length, 1);

    Deno.writeTextFileSync(join(installation.root, "file"), "");
    const blocked = {
      ...installation.env,
      PROGLOG_CACHE_DIR: join(installation.root, "file"),
    };
    const rejected = await start({ ...installation, env: blocked });
    assert.equal(rejected.code, 1);
    assert.match(
      rejected.err,
      /^proglog: cannot unpack itself into .*\. Set PROGLOG_CACHE_DIR/,
    );
  }));

Deno.test("buildSelfExtracting() rejects a damaged file and leaves no partial files", () =>
  withExecutable(writeEcho, async (installation) => {
    const { size } = Deno.statSync(installation.executable);
    Deno.truncateSync(installation.executable, Math.floor(size / 2));
    const result = await start(installation);
    assert.equal(result.code, 1);
    assert.match(result.err, /the disk is full or .* is damaged/);
    const cache = join(installation.root, "home/.cache/proglog");
    const [key] = [...Deno.readDirSync(cache)];
    assert.deepEqual([...Deno.readDirSync(join(cache, key?.name ?? ""))], []);
  }));
