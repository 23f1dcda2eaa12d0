// Tests access to the process environment.

import assert from "node:assert/strict";

const PROCESS = new URL("../../../net/os/process.ts", import.meta.url);

Deno.test("getEnv() falls back to the user's home directory if HOME is empty", async () => {
  const program = `import { getEnv } from "${PROCESS}";
    console.log(getEnv("HOME") === getEnv("OLD_HOME"));`;
  const { stdout, stderr } = await new Deno.Command(Deno.execPath(), {
    args: ["eval", program],
    env: { HOME: "", OLD_HOME: await readHomeDirectory() },
  }).output();
  const text = new TextDecoder();
  assert.equal(text.decode(stdout), "true\n", text.decode(stderr));
});

/** Returns the current user's home directory from /etc/passwd. */
async function readHomeDirectory(): Promise<string> {
  const uid = `${Deno.uid()}`;
  const users = await Deno.readTextFile("/etc/passwd");
  const line = users.split("\n").find((user) => user.split(":")[2] === uid);
  assert.ok(line !== undefined, `There is no user ${uid}`);
  return line.split(":")[5]!;
}
