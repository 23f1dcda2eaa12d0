/** Tests the seed on which the slices of a run agree. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { getCommitSeed } from "../../scripts/check/test_plan.ts";
import { succeeds, testWith } from "../support/requirements.ts";

const GIT = {
  name: "git",
  isMet: succeeds("git", ["--version"]),
  remedy: "apt-get install git",
};
const IDENTITY = ["-c", "user.name=test", "-c", "user.email=test@example.com"];

testWith(GIT, "getCommitSeed() depends only on the content of a commit", () => {
  const cwd = Deno.makeTempDirSync({ prefix: "proglog-seed-" });
  const git = (...args: string[]) =>
    execFileSync("git", [...IDENTITY, ...args], { cwd, stdio: "pipe" });
  const commit = (content: string) => {
    Deno.writeTextFileSync(`${cwd}/file`, content);
    git("add", "file");
    git("commit", "--no-gpg-sign", "--message", content);
    return getCommitSeed(cwd);
  };
  try {
    git("init");
    const [first, changed, reverted] = ["a", "b", "a"].map(commit);
    assert.notEqual(changed, first);
    assert.equal(reverted, first);
  } finally {
    Deno.removeSync(cwd, { recursive: true });
  }
});
