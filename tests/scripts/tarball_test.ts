/** Tests that release archives are reproducible and can be extracted. */
import assert from "node:assert/strict";
import { dirname, join } from "node:path";
import {
  createTarball,
  extractTarball,
} from "../../scripts/release/tarball.ts";

const FILES = ["package/a.txt", "package/bin/run", "package/z.txt"];

async function withDirectory(test: (directory: string) => Promise<void>) {
  const directory = Deno.makeTempDirSync({ prefix: "proglog_tar_" });
  try {
    await test(directory);
  } finally {
    Deno.removeSync(directory, { recursive: true });
  }
}

/** Writes files that contain their own names. Only `run` is executable. */
function writeTree(root: string, { names, umask, modifiedAt }) {
  for (const name of names) {
    const path = join(root, name);
    Deno.mkdirSync(dirname(path), { recursive: true });
    Deno.chmodSync(dirname(path), 0o777 & ~umask);
    Deno.writeTextFileSync(path, name);
    Deno.chmodSync(path, (name.endsWith("run") ? 0o777 : 0o666) & ~umask);
    Deno.utimeSync(path, modifiedAt, modifiedAt);
    Deno.utimeSync(dirname(path), modifiedAt, modifiedAt);
  }
}

Deno.test("createTarball() output does not depend on location, creation order, times or umask", () =>
  withDirectory(async (directory) => {
    const [first, second] = [join(directory, "1"), join(directory, "2")];
    writeTree(first, { names: FILES, umask: 0o002, modifiedAt: 1e9 });
    const names = FILES.toReversed();
    writeTree(second, { names, umask: 0o077, modifiedAt: 2e9 });
    assert.deepEqual(
      await createTarball(first, ["package"]),
      await createTarball(second, ["package"]),
    );
  }));

Deno.test("createTarball() rejects a name that does not exist", () =>
  withDirectory(async (directory) => {
    await assert.rejects(createTarball(directory, ["missing"]), /missing/);
  }));

Deno.test("extractTarball() restores contents and executable bits", () =>
  withDirectory(async (directory) => {
    writeTree(directory, { names: FILES, umask: 0o077, modifiedAt: 1e9 });
    const archive = join(directory, "archive.tgz");
    Deno.writeFileSync(archive, await createTarball(directory, ["package"]));
    const into = join(directory, "extracted");
    Deno.mkdirSync(into);
    await extractTarball(archive, { into, strip: 1 });
    assert.equal(Deno.readTextFileSync(join(into, "a.txt")), "package/a.txt");
    assert.equal(Deno.statSync(join(into, "bin/run")).mode! & 0o100, 0o100);
    assert.equal(Deno.statSync(join(into, "a.txt")).mode! & 0o111, 0);
  }));
