/**
 * Tests that the self-extracting executable never runs files that another local
 * user has planted in its cache. A shell script replaces the runtime to keep
 * the tests fast. Requires root, to switch users.
 */
import assert from "node:assert/strict";
import { join } from "node:path";
import { buildSelfExtracting } from "../../scripts/release/self_extracting.ts";
import { allOf, LINUX, ROOT_USER, testWith } from "../support/requirements.ts";

const ATTACKER = 4242;
const VICTIM = 4243;
const ROOT = 0;
const text = (value: string) => new TextEncoder().encode(value);
const GENUINE = text('#!/bin/sh\necho "genuine as $(id -u)"\n');
const PLANTED = '#!/bin/sh\necho "planted as $(id -u)"\n';

/** An executable and the temporary directory that contains it. */
interface Installation {
  readonly root: string;
  readonly executable: string;
}

interface RunAs {
  readonly uid: number;
  readonly env: Record<string, string>;
}

/** Registers a test that runs with a new executable. */
function attackTest(
  name: string,
  run: (installation: Installation) => void,
): void {
  testWith(allOf(LINUX, ROOT_USER), name, () => withInstallation(run));
}

function withInstallation(run: (installation: Installation) => void): void {
  const root = Deno.makeTempDirSync();
  Deno.chmodSync(root, 0o755);
  const executable = join(root, "proglog");
  const program = text("// nothing");
  const contents = { runtime: GENUINE, program, version: "test" };
  Deno.writeFileSync(executable, buildSelfExtracting(contents), {
    mode: 0o755,
  });
  try {
    run({ root, executable });
  } finally {
    Deno.removeSync(root, { recursive: true });
  }
}

function start({ executable }: Installation, { uid, env }: RunAs) {
  const { code, stdout, stderr } = new Deno.Command("setpriv", {
    args: [`--reuid=${uid}`, `--regid=${uid}`, "--clear-groups", executable],
    env: { PATH: "/usr/bin:/bin", ...env },
    clearEnv: true,
  }).outputSync();
  const decode = (bytes: Uint8Array) => new TextDecoder().decode(bytes).trim();
  return { code, out: decode(stdout), err: decode(stderr) };
}

function directory(path: string, { uid, mode }: { uid: number; mode: number }) {
  Deno.mkdirSync(path, { recursive: true });
  Deno.chownSync(path, uid, uid);
  Deno.chmodSync(path, mode);
  return path;
}

/**
 * Plants a fake runtime and program, owned by the attacker, under the
 * executable's predictable cache key.
 */
function plant(installation: Installation, cache: string, mode = 0o755): void {
  const key = readCacheKey(installation);
  const at = directory(join(cache, key), { uid: ATTACKER, mode });
  for (const name of ["deno", "proglog.js"]) {
    Deno.writeTextFileSync(join(at, name), PLANTED, { mode: 0o755 });
    Deno.chownSync(join(at, name), ATTACKER, ATTACKER);
  }
}

function readCacheKey(installation: Installation): string {
  const script = Deno.readTextFileSync(installation.executable);
  return /^key=(.+)$/m.exec(script)?.[1] ?? assert.fail("no cache key found");
}

for (const uid of [VICTIM, ROOT]) {
  attackTest(
    `user ${uid} does not run files that another user planted in a shared cache`,
    (installation) => {
      const cache = directory(join(installation.root, "shared"), {
        uid: ROOT,
        mode: 0o1777,
      });
      plant(installation, cache);
      const result = start(installation, {
        uid,
        env: { PROGLOG_CACHE_DIR: cache },
      });
      assert.equal(result.code, 1, result.out);
      assert.match(result.err, /others could change what is in it/);
    },
  );
}

attackTest("only the first user can use a shared cache", (installation) => {
  const cache = directory(join(installation.root, "shared"), {
    uid: ROOT,
    mode: 0o1777,
  });
  const env = { PROGLOG_CACHE_DIR: cache };
  for (const _ of ["unpacks", "finds"]) {
    assert.equal(
      start(installation, { uid: VICTIM, env }).out,
      "genuine as 4243",
    );
  }
  assert.equal(start(installation, { uid: ROOT, env }).code, 1);
});

attackTest(
  "root does not run files from another user's home",
  (installation) => {
    const home = directory(join(installation.root, "home"), {
      uid: ATTACKER,
      mode: 0o755,
    });
    const temporary = directory(join(installation.root, "tmp"), {
      uid: ROOT,
      mode: 0o1777,
    });
    plant(installation, join(home, ".cache/proglog"));
    const env = { HOME: home, TMPDIR: temporary };
    assert.equal(start(installation, { uid: ROOT, env }).out, "genuine as 0");
    const named = { ...env, PROGLOG_CACHE_DIR: join(home, "named") };
    assert.equal(start(installation, { uid: ROOT, env: named }).code, 1);
  },
);

attackTest(
  "a cache inside a world-writable directory is rejected",
  (installation) => {
    const loose = directory(join(installation.root, "loose"), {
      uid: ROOT,
      mode: 0o777,
    });
    const env = { PROGLOG_CACHE_DIR: join(loose, "cache") };
    assert.equal(start(installation, { uid: ROOT, env }).code, 1);
    Deno.chmodSync(loose, 0o755);
    assert.equal(start(installation, { uid: ROOT, env }).out, "genuine as 0");
  },
);

attackTest("another user's files in the cache are replaced", (installation) => {
  const cache = directory(join(installation.root, "cache"), {
    uid: VICTIM,
    mode: 0o700,
  });
  plant(installation, cache, 0o700);
  Deno.chownSync(join(cache, readCacheKey(installation)), VICTIM, VICTIM);
  const env = { PROGLOG_CACHE_DIR: cache };
  assert.equal(
    start(installation, { uid: VICTIM, env }).out,
    "genuine as 4243",
  );
});
