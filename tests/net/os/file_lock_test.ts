/** Tests of file locks in a process that also starts child processes. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import * as fs from "node:fs";
import { tryLock } from "../../../net/os/file_lock.ts";
import { LINUX, testWith } from "../../support/requirements.ts";

/** Returns the descriptor with which this process has opened `path`. */
function findDescriptor(path: string): number {
  const name = fs.readdirSync("/proc/self/fd").find((name) => {
    try {
      return fs.readlinkSync(`/proc/self/fd/${name}`) === path;
    } catch (error) {
      // A descriptor may be closed after it was listed.
      if ((error as { code?: string }).code === "ENOENT") return false;
      throw error;
    }
  });
  assert.ok(name !== undefined, `${path} is open`);
  return Number(name);
}

testWith(
  LINUX,
  "FileLock.release() unlocks a file whose descriptor a child process has inherited",
  async () => {
    const path = fs.realpathSync(Deno.makeTempFileSync());
    const lock = tryLock(path, 0o600)!;
    // Every child has a copy of the descriptor between fork and exec. Passing
    // it as stdout keeps that copy open for the whole test.
    const child = spawn("sleep", ["60"], {
      stdio: ["ignore", findDescriptor(path), "ignore"],
    });
    try {
      assert.equal(fs.readlinkSync(`/proc/${child.pid}/fd/1`), path);
      lock.release();
      const nextLock = tryLock(path, 0o600);
      assert.ok(nextLock !== undefined, "the file is still locked");
      nextLock.release();
    } finally {
      child.kill();
      await once(child, "exit");
      fs.rmSync(path);
    }
  },
);
