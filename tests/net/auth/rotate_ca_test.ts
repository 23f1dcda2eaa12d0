/**
 * Tests that a CA rotation can resume after a crash in the middle of a step.
 */
import assert from "node:assert/strict";
import { initSecurityFiles } from "../../../net/auth/pki.ts";
import {
  beginRotation,
  createSigningProbe,
  createTrustProbe,
  findNextStep,
  finishRotation,
  signWithNextCa,
} from "../../../net/auth/rotate_ca.ts";

const KILLED = new Error("killed");

/**
 * Runs a function, and simulates a crash at the file removal with the given
 * number. Every atomic write also removes a file, so this covers writes too.
 * Reports whether the crash happened.
 */
function crashAtRemoval(turn: number, run: () => void): boolean {
  const { removeSync } = Deno;
  let count = 0;
  Deno.removeSync = (path, options) => {
    count += 1;
    if (count >= turn) throw KILLED;
    removeSync(path, options);
  };
  try {
    run();
    return false;
  } catch (error) {
    if (error !== KILLED) throw error;
    return true;
  } finally {
    Deno.removeSync = removeSync;
  }
}

/**
 * Completes a rotation whose signing step crashes at the given point. Reports
 * whether the crash happened.
 */
function rotateWithCrashAt(turn: number): boolean {
  const directory = Deno.makeTempDirSync();
  try {
    initSecurityFiles({ directory });
    beginRotation(directory);
    const wasKilled = crashAtRemoval(turn, () => signWithNextCa(directory));
    if (findNextStep(directory) === "sign") {
      createTrustProbe(directory);
      signWithNextCa(directory);
    }
    assert.equal(findNextStep(directory), "finish", `killed at ${turn}`);
    createSigningProbe(directory);
    finishRotation(directory);
    assert.equal(findNextStep(directory), "begin");
    return wasKilled;
  } finally {
    Deno.removeSync(directory, { recursive: true });
  }
}

Deno.test("signWithNextCa() can be repeated after a crash at any point", () => {
  let turn = 1;
  while (rotateWithCrashAt(turn)) turn += 1;
  assert.ok(turn > 5, `only ${turn - 1} crash points were tested`);
});
