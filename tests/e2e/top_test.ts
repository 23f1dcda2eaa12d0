/**
 * Tests `proglog cluster top` and `status --watch` in a pipe and in a pseudo-terminal
 * created by `script`.
 */
import assert from "node:assert/strict";
import { scriptProgram } from "../interop/programs.ts";
import { testWith } from "../support/requirements.ts";
import { program, until, Workspace } from "./support/process.ts";

/** The escape sequences that enter and leave the alternate screen. */
const [BEGIN, END] = ["\x1b[?1049h", "\x1b[?1049l"];

/**
 * Runs a command in a terminal, and presses q once `use` resolves. Asserts that
 * the terminal modes are restored, and returns all output.
 */
async function inTerminal(
  workspace: Workspace,
  { args, size }: { readonly args: readonly string[]; readonly size: string },
  use: (screen: () => string) => Promise<void>,
): Promise<string> {
  const command = [...program(), ...args].join(" ");
  const child = new Deno.Command("script", {
    args: ["-qec", `stty ${size}; ${command}; stty -a`, "/dev/null"],
    env: { CONFIG_DIR: workspace.path("config"), TERM: "xterm" },
    stdin: "piped",
    stdout: "piped",
  }).spawn();
  let screen = "";
  const reading = (async () => {
    const texts = child.stdout.pipeThrough(new TextDecoderStream());
    for await (const text of texts) screen += text;
  })();
  await use(() => screen);
  const keys = child.stdin.getWriter();
  await keys.write(new TextEncoder().encode("q"));
  await reading;
  await keys.close().catch(() => undefined);
  assert.equal((await child.status).code, 0);
  const after = screen.slice(screen.lastIndexOf(END));
  assert.match(after, /[^-]icanon/);
  assert.match(after, /[^-]echo\b/);
  return screen;
}

testWith(
  scriptProgram(),
  "top prints once to a pipe, and in a terminal quits on q and restores the modes",
  async () => {
    await Workspace.use(async (workspace) => {
      const { address } = await workspace.agent();
      const piped = await workspace.run([
        "cluster",
        "top",
        "--interval",
        "50ms",
        ...address,
      ]);
      assert.equal(piped.code, 0, piped.stderr);
      assert.match(piped.stdout, /^ proglog .* node1 leads/);
      assert.ok(!piped.stdout.includes("\x1b"));
      await inTerminal(
        workspace,
        // A terminal whose size was never set.
        { args: ["cluster", "top", ...address], size: "cols 0 rows 0" },
        (screen) => until("top has drawn", () => screen().includes("q quit")),
      );
    });
  },
);

testWith(
  scriptProgram(),
  "status --watch fits a small terminal, survives an outage, and prints the last status on exit",
  async () => {
    await Workspace.use(async (workspace) => {
      const agent = await workspace.agent();
      for (const log of ["a", "b", "c", "d", "e"]) {
        const { code } = await workspace.run(
          ["topics", "create", log, ...agent.address],
        );
        assert.equal(code, 0);
      }
      const screen = await inTerminal(
        workspace,
        {
          args: ["status", "--watch", ...agent.address],
          size: "cols 80 rows 12",
        },
        async (screen) => {
          await until("the status is drawn", () => screen().includes("q quit"));
          await agent.stop("SIGKILL");
          await until(
            "the outage is shown",
            () => screen().includes("NO RESPONSE: "),
          );
        },
      );
      const [, first = ""] = screen.split(BEGIN);
      const drawn = first.slice(0, first.indexOf("q quit"));
      assert.match(drawn, /1 of 1 voters up/);
      assert.match(drawn, /and more: proglog topics list/);
      assert.equal(drawn.split("\r\n").length, 12);
      const after = screen.slice(screen.lastIndexOf(END));
      assert.match(after, /1 of 1 voters up/);
    });
  },
);
