/** Follows README.md from the build on, in a network namespace with the default ports. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { join } from "node:path";
import { namespaces } from "../../interop/programs.ts";
import { readCodeBlocks } from "../../support/code_blocks.ts";
import { testWith } from "../../support/requirements.ts";
import { Transcript } from "../../support/transcript.ts";

const ROOT = join(import.meta.dirname ?? ".", "..", "..", "..");
const DENO = Deno.execPath();

/** Replaces `npx --yes deno@VERSION`, and treats the working directory as the clone. */
const NPX = `#!/bin/sh
shift 2
if [ "$1" = run ]; then shift; exec "${DENO}" run --config "${ROOT}/deno.json" "$@"; fi
output=$PWD/dist/proglog
cd "${ROOT}" && exec "${DENO}" "$@" --output "$output"
`;

testWith(
  namespaces(),
  "README.md: the commands build the executable, join two agents and run a job",
  async () => {
    using stack = new DisposableStack();
    const namespace = `readme-${crypto.randomUUID().slice(0, 8)}`;
    execFileSync("ip", ["netns", "add", namespace]);
    stack.defer(() => execFileSync("ip", ["netns", "del", namespace]));
    execFileSync("ip", ["-n", namespace, "link", "set", "lo", "up"]);
    const options = {
      namespace,
      path: Deno.env.get("PATH"),
      files: { "bin/npx": NPX },
      before: ['export PATH="$PWD/bin:$PATH"'],
    };
    await Transcript.use("README.md", options, async (transcript) => {
      await transcript.runRest();
      // The deployment guide starts with the same build, so it is not repeated.
      const { code } = (await readCodeBlocks("docs/deployment.md"))
        .find(({ name }) => name === "compile");
      assert.ok(
        transcript.block("first-steps").code.includes(code.trim()),
        code,
      );
      const read = "proglog consume --addr localhost:8410 --offset 2";
      assert.equal(await transcript.type(read), "two\nthree\n");
      const cleanup = Deno.readTextFileSync(join(ROOT, "README.md"))
        .match(/(?<=`)(proglog cluster leave |kill %)[^`]+/g);
      assert.equal(cleanup?.length, 2);
      for (const command of cleanup) await transcript.type(command);
      for (const agent of transcript.jobs) assert.equal(await agent.ended(), 0);
    });
  },
);
