// Tests looking up processes through /proc and ps.

import assert from "node:assert/strict";
import { lookUpInProc, lookUpWithPs } from "../../net/os/process_table.ts";
import { allOf, LINUX, succeeds, testWith } from "../support/requirements.ts";

const PS = {
  name: "ps",
  isMet: succeeds("ps", ["-p", `${Deno.pid}`]),
  remedy: "apt-get install procps",
};

testWith(
  allOf(LINUX, PS),
  "lookUpInProc() and lookUpWithPs() return the same result",
  async () => {
    const child = new Deno.Command("cat", {
      args: ["-u", "-"],
      stdin: "piped",
      stdout: "piped",
      detached: true,
    }).spawn();
    const { pid } = child;
    // The command line is empty until exec has finished.
    const input = child.stdin.getWriter();
    const output = child.stdout.getReader();
    await input.write(new Uint8Array(1));
    await output.read();
    const found = [lookUpInProc(pid), lookUpWithPs(pid)];
    await input.close();
    await output.cancel();
    await child.status;
    for (const process of found) {
      const { commandLine = "", ...rest } = process ?? {};
      assert.match(commandLine, /cat -u -$/);
      assert.deepEqual(rest, {
        pid,
        parentPid: Deno.pid,
        groupId: pid,
        terminal: undefined,
        foregroundGroupId: -1,
      });
    }
    assert.deepEqual([lookUpInProc(pid), lookUpWithPs(pid)], [
      undefined,
      undefined,
    ]);
  },
);
