/**
 * Tests that the commands on an agent's home page (`GET /`) work exactly as
 * printed.
 */
import assert from "node:assert/strict";
import { curl } from "../interop/programs.ts";
import { testWith } from "../support/requirements.ts";
import { Terminal } from "../support/terminal.ts";
import { program, Workspace } from "./support/process.ts";

/** Returns the commands on the page, which are its indented lines. */
function extractCommands(text: string): string[] {
  return [...text.matchAll(/^ {2}(.*)$/gm)].map(([, command = ""]) => command);
}

/** Runs a command in a terminal and returns its output. */
async function type(workspace: Workspace, command: string): Promise<string> {
  const proglog = `proglog() { ${program().join(" ")} "$@"; }\n`;
  const terminal = Terminal.open(["sh", "-euc", `${proglog}${command}`], {
    cwd: workspace.directory,
    env: { CONFIG_DIR: workspace.path("config") },
  });
  if (command.startsWith("proglog console")) {
    await terminal.waitForOutput("Open http");
    await terminal.interrupt();
  } else assert.equal(await terminal.ended(), 0, terminal.text);
  return terminal.text;
}

async function getText(url: string, accept: string, client?: Deno.HttpClient) {
  const options = client === undefined ? {} : { client };
  const response = await fetch(url, { headers: { accept }, ...options });
  assert.equal(response.status, 200);
  return {
    type: response.headers.get("content-type"),
    text: await response.text(),
  };
}

testWith(
  curl(),
  "GET / of an agent without TLS shows commands that write and read a record",
  () =>
    Workspace.use(async (workspace) => {
      const { rpcPort } = await workspace.agent({ args: ["--insecure"] });
      const url = `http://127.0.0.1:${rpcPort}/`;
      const { type: plain, text } = await getText(url, "*/*");
      assert.equal(plain, "text/plain; charset=utf-8");
      const outputs = [];
      for (const command of extractCommands(text)) {
        outputs.push(await type(workspace, command));
      }
      assert.equal(outputs.length, 4);
      assert.match(outputs[1] ?? "", /Hello$/);

      const page = await getText(url, "text/html,application/xhtml+xml");
      assert.equal(page.type, "text/html; charset=utf-8");
      for (const command of extractCommands(text)) {
        assert.ok(page.text.includes(command), command);
      }
    }),
);

testWith(
  curl(),
  "GET / of an agent with TLS shows commands that use certificates",
  () =>
    Workspace.use(async (workspace) => {
      const { rpcPort } = await workspace.agent();
      const file = (name: string) =>
        Deno.readTextFileSync(workspace.path(`config/${name}.pem`));
      using client = Deno.createHttpClient({
        cert: file("root-client"),
        key: file("root-client-key"),
        caCerts: [file("ca")],
      });
      const url = `https://127.0.0.1:${rpcPort}/`;
      const { text } = await getText(url, "*/*", client);
      const outputs = [];
      for (const command of extractCommands(text)) {
        outputs.push(await type(workspace, command));
      }
      assert.match(outputs[1] ?? "", /Hello/);
      const missing = await fetch(`${url}nothing`, { client });
      assert.equal(await missing.text(), "Unknown path /nothing\n");
    }),
);
