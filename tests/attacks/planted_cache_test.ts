/**
 * Another user of the machine puts programs where the self-extracting executable
 * keeps its own. The runtime is a script here, so that nothing takes long. Needs
 * root, to be other users.
 */
import assert from "node:assert/strict";
import { join } from "node:path";
import { selfExtracting } from "../../scripts/release/self_extracting.ts";
import { allOf, LINUX, ROOT_USER, testWith } from "../support/requirements.ts";

const ATTACKER = 4242;
const VICTIM = 4243;
const ROOT = 0;
const text = (value: string) => new TextEncoder().encode(value);
const GENUINE = text('#!/bin/sh\necho "genuine as $(id -u)"\n');
const PLANTED = '#!/bin/sh\necho "planted as $(id -u)"\n';

interface Place {
  readonly root: string;
  readonly executable: string;
}

interface Start {
  readonly uid: number;
  readonly env: Record<string, string>;
}

function attack(name: string, run: (place: Place) => void): void {
  testWith(allOf(LINUX, ROOT_USER), name, () => inPlace(run));
}

function inPlace(run: (place: Place) => void): void {
  const root = Deno.makeTempDirSync();
  Deno.chmodSync(root, 0o755);
  const executable = join(root, "proglog");
  const program = text("// nothing");
  const contents = { runtime: GENUINE, program, version: "test" };
  Deno.writeFileSync(executable, selfExtracting(contents), { mode: 0o755 });
  try {
    run({ root, executable });
  } finally {
    Deno.removeSync(root, { recursive: true });
  }
}

function start({ executable }: Place, { uid, env }: Start) {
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

/** Both files, in a cache directory with the name that every copy knows. */
function plant(place: Place, cache: string, mode = 0o755): void {
  const key = keyOf(place);
  const at = directory(join(cache, key), { uid: ATTACKER, mode });
  for (const name of ["deno", "proglog.js"]) {
    Deno.writeTextFileSync(join(at, name), PLANTED, { mode: 0o755 });
    Deno.chownSync(join(at, name), ATTACKER, ATTACKER);
  }
}

function keyOf(place: Place): string {
  const script = Deno.readTextFileSync(place.executable);
  return /^key=(.+)$/m.exec(script)?.[1] ?? assert.fail("there is no key");
}

for (const uid of [VICTIM, ROOT]) {
  attack(
    `what another user planted in a shared cache is not run by ${uid}`,
    (place) => {
      const cache = directory(join(place.root, "shared"), {
        uid: ROOT,
        mode: 0o1777,
      });
      plant(place, cache);
      const result = start(place, { uid, env: { PROGLOG_CACHE_DIR: cache } });
      assert.equal(result.code, 1, result.out);
      assert.match(result.err, /others could change what is in it/);
    },
  );
}

attack("a shared cache serves who made a directory in it first", (place) => {
  const cache = directory(join(place.root, "shared"), {
    uid: ROOT,
    mode: 0o1777,
  });
  const env = { PROGLOG_CACHE_DIR: cache };
  for (const _ of ["unpacks", "finds"]) {
    assert.equal(start(place, { uid: VICTIM, env }).out, "genuine as 4243");
  }
  assert.equal(start(place, { uid: ROOT, env }).code, 1);
});

attack("root runs nothing out of the home of another user", (place) => {
  const home = directory(join(place.root, "home"), {
    uid: ATTACKER,
    mode: 0o755,
  });
  const temporary = directory(join(place.root, "tmp"), {
    uid: ROOT,
    mode: 0o1777,
  });
  plant(place, join(home, ".cache/proglog"));
  const env = { HOME: home, TMPDIR: temporary };
  assert.equal(start(place, { uid: ROOT, env }).out, "genuine as 0");
  const named = { ...env, PROGLOG_CACHE_DIR: join(home, "named") };
  assert.equal(start(place, { uid: ROOT, env: named }).code, 1);
});

attack(
  "a directory above the cache that others can change is refused",
  (place) => {
    const loose = directory(join(place.root, "loose"), {
      uid: ROOT,
      mode: 0o777,
    });
    const env = { PROGLOG_CACHE_DIR: join(loose, "cache") };
    assert.equal(start(place, { uid: ROOT, env }).code, 1);
    Deno.chmodSync(loose, 0o755);
    assert.equal(start(place, { uid: ROOT, env }).out, "genuine as 0");
  },
);

attack("files of another user in our own directory are replaced", (place) => {
  const cache = directory(join(place.root, "cache"), {
    uid: VICTIM,
    mode: 0o700,
  });
  plant(place, cache, 0o700);
  Deno.chownSync(join(cache, keyOf(place)), VICTIM, VICTIM);
  const env = { PROGLOG_CACHE_DIR: cache };
  assert.equal(start(place, { uid: VICTIM, env }).out, "genuine as 4243");
});
