/**
 * Tests the CLI with standard streams that a parent or sibling process has left
 * in non-blocking mode. GNU dd sets the flag on the pipe that it shares with
 * the next command.
 */
import assert from "node:assert/strict";
import { LINUX, testWith } from "../support/requirements.ts";
import { program, Workspace } from "./support/process.ts";

const NONBLOCK_OUT = "dd oflag=nonblock count=0 status=none </dev/null";
const NONBLOCK_IN = "dd iflag=nonblock count=0 status=none";
const PIPE_BYTES = 65_536;

testWith(
  LINUX,
  "commands transfer every byte once through non-blocking pipes",
  (t) =>
    Workspace.use(async (workspace) => {
      const { address } = await workspace.agent();
      const shell = (script, args) =>
        workspace.run(args, {
          program: [
            "bash",
            "-o",
            "pipefail",
            "-c",
            script,
            "bash",
            ...program(),
          ],
        });
      const lines = Array.from(
        { length: 500 },
        (_, n) => `${n} ${"x".repeat(n * 37 % 9_000)}\n`,
      ).join("");

      await t.step("produce waits for a slow writer", async () => {
        const file = workspace.path("lines");
        Deno.writeTextFileSync(file, lines);
        const writer =
          `head -c 100000 ${file}; sleep 1; tail -c +100001 ${file}`;
        const { code, stderr } = await shell(
          `(${writer}) | (${NONBLOCK_IN}; "$@")`,
          ["produce", ...address],
        );
        assert.equal(code, 0, stderr);
      });

      // The pipe is full before the command starts, so even a short output must wait.
      const slowReader =
        `(head -c ${PIPE_BYTES} /dev/zero; ${NONBLOCK_OUT}; "$@" 2>&1) | ` +
        `(sleep 1; dd bs=500 status=none) | tail -c +${PIPE_BYTES + 1}`;
      const commands = {
        records: ["consume", ...address],
        help: ["agent", "--help"],
        "a usage error": ["consume", "--no-such-flag"],
        "a failure": ["consume", "--log", "missing", ...address],
      };
      for (const [name, args] of Object.entries(commands)) {
        await t.step(
          `${name}: a slow reader gets the whole output`,
          async () => {
            const [blocking, slow] = await Promise.all([
              shell('"$@" 2>&1', args),
              shell(slowReader, args),
            ]);
            assert.notEqual(blocking.stdout, "");
            assert.ok(name !== "records" || blocking.stdout === lines);
            assert.deepEqual(
              [slow.code, slow.stdout.length],
              [blocking.code, blocking.stdout.length],
            );
            assert.ok(slow.stdout === blocking.stdout);
          },
        );
      }

      await t.step(
        "consume exits with 0 when the reader closes the pipe",
        async () => {
          const script = `(${NONBLOCK_OUT}; "$@") | head -n 1`;
          assert.deepEqual(await shell(script, commands.records), {
            code: 0,
            stdout: "0 \n",
            stderr: "",
          });
        },
      );
    }),
);
