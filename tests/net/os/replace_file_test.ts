/**
 * Tests that replacing a file follows symbolic links and keeps the mode.
 */
import assert from "node:assert/strict";
import {
  issueToken,
  readTokens,
  revokeTokens,
} from "../../../net/auth/tokens.ts";
import { writeAtomically } from "../../../net/os/files.ts";

function temporaryDirectory() {
  const root = Deno.makeTempDirSync();
  return {
    path: (name) => `${root}/${name}`,
    names: () => [...Deno.readDirSync(root)].map(({ name }) => name).sort(),
    [Symbol.dispose]: () => Deno.removeSync(root, { recursive: true }),
  };
}

const write = (path, text = "new") =>
  writeAtomically({ path, text, mode: 0o600 });
const fileMode = (path) => Deno.statSync(path).mode & 0o7777;

Deno.test("revokeTokens() revokes the token in the target of a symbolic link", () => {
  using directory = temporaryDirectory();
  const [link, target] = ["link", "target"].map(directory.path);
  issueToken(target, { subject: "alice", untilMs: Date.UTC(2030, 0, 1) });
  Deno.symlinkSync("target", link);
  revokeTokens(link, "alice");
  assert.deepEqual(readTokens(target), []);
  assert.equal(Deno.readLinkSync(link), "target");
});

Deno.test("writeAtomically() follows a chain of relative links to a file that does not exist yet", () => {
  using directory = temporaryDirectory();
  const { path } = directory;
  Deno.mkdirSync(path("a/b"), { recursive: true });
  Deno.symlinkSync("a/b", path("alias"));
  // ".." is relative to a/b, not to the alias through which the link is reached.
  Deno.symlinkSync("../second", path("a/b/first"));
  Deno.symlinkSync("../alias/../target", path("a/second"));
  write(path("alias/first"));
  assert.equal(Deno.readTextFileSync(path("a/target")), "new");
  assert.equal(fileMode(path("a/target")), 0o600);
  assert.ok(Deno.lstatSync(path("a/b/first")).isSymlink);
});

Deno.test("writeAtomically() keeps the mode of an existing file", () => {
  using directory = temporaryDirectory();
  const path = directory.path("tokens");
  write(path, "old");
  Deno.chmodSync(path, 0o640);
  write(path);
  assert.equal(fileMode(path), 0o640);
});

Deno.test("writeAtomically() changes nothing and names the cause if a file cannot be replaced", () => {
  using directory = temporaryDirectory();
  const { path } = directory;
  write(path("first"), "old");
  Deno.symlinkSync("loop", path("loop"));
  Deno.symlinkSync("missing/file", path("dangling"));
  Deno.symlinkSync("first", path("same"));
  Deno.mkdirSync(path("directory"));
  const before = directory.names();
  const rows = {
    loop: /Cannot write .*loop: .*symbolic links/i,
    dangling: /Cannot write .*dangling: .*no such file/i,
    same: /Cannot write .*same: it is the same file as .*first/,
    directory: /Cannot write .*directory: it is not a regular file/,
  };
  for (const [name, message] of Object.entries(rows)) {
    const files = ["first", name].map((fileName) => ({
      path: path(fileName),
      text: fileName,
      mode: 0o600,
    }));
    assert.throws(() => writeAtomically(...files), {
      name: "ProglogError",
      message,
    });
    assert.equal(Deno.readTextFileSync(path("first")), "old");
    assert.deepEqual(directory.names(), before);
  }
});
