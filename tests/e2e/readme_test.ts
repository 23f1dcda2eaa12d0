/** Runs the first steps of README.md verbatim, in a network namespace. */
import assert from "node:assert/strict";
import { join } from "node:path";
import { namespaces } from "../interop/programs.ts";
import { readCodeBlocks } from "../support/code_blocks.ts";
import { testWith } from "../support/requirements.ts";
import { Workspace } from "./support/process.ts";

const ROOT = join(import.meta.dirname ?? ".", "..", "..");
const CACHE = Deno.env.get("XDG_CACHE_HOME") ??
  `${Deno.env.get("HOME")}/.cache`;

/** Makes `npx` use this Deno, and build into the working directory. */
const PREAMBLE = `ip link set lo up
npx() {
  shift 2
  local output=$PWD/dist/proglog
  (cd "${ROOT}" && "${Deno.execPath()}" "$@" --output "$output")
}`;

const WAIT_FOR_JOIN = `for _ in {1..60}; do
  proglog servers | grep second && break
  sleep 1
done
proglog consume --addr localhost:8410 --offset 2`;

testWith(
  namespaces(),
  "README.md: the first steps build the executable, join two agents and read a record",
  () =>
    Workspace.use(async ({ directory }) => {
      const block = (await readCodeBlocks("README.md"))
        .find(({ name }) => name === "first-steps");
      const cleanup = Deno.readTextFileSync(join(ROOT, "README.md"))
        .match(/(?<=`)(proglog leave |kill %)[^`]+/g);
      const script = [PREAMBLE, block.code, WAIT_FOR_JOIN, ...cleanup, "wait"];
      const { code, stdout, stderr } = await new Deno.Command("unshare", {
        args: [
          "--net",
          "--pid",
          "--fork",
          "--mount-proc",
          "bash",
          "-euc",
          script.join("\n"),
        ],
        cwd: directory,
        clearEnv: true,
        env: {
          PATH: Deno.env.get("PATH"),
          HOME: directory,
          XDG_CACHE_HOME: CACHE,
          DENO_DIR: Deno.env.get("DENO_DIR") ?? join(CACHE, "deno"),
        },
      }).output();
      const text = new TextDecoder();
      assert.equal(code, 0, text.decode(stderr));
      assert.match(
        text.decode(stdout),
        /\n0\.\.3\nthree\nsecond .*\ntwo\nthree\n/,
      );
    }),
);
