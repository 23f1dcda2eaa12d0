/**
 * Runs one bundled program that uses the resumable store in Node, Chromium and
 * workerd.
 */
import assert from "node:assert/strict";
import { join } from "node:path";
import { chromium as playwright } from "../support/browser_tools.ts";
import { until } from "../e2e/support/process.ts";
import { agentOptions, withAgent } from "../support/agent_in_process.ts";
import { freePort } from "../support/free_port.ts";
import { stepWith } from "../support/requirements.ts";
import {
  CHROMIUM,
  chromium,
  INTEROP_DIRECTORY,
  nodeRuntime,
  workerd,
} from "./programs.ts";

/**
 * The test program. Its first URL refuses connections, and its ID is long
 * enough to be hashed. It waits for a heartbeat and leaves one stream open,
 * which must not keep Node from exiting.
 */
const PROGRAM = `
import { createResumableStore } from ${
  JSON.stringify(join(INTEROP_DIRECTORY, "../../net/client/resumable.ts"))
};
globalThis.run = async (url, prefix) => {
  const store = createResumableStore({ url, prefix, writerTimeoutMs: 1000 });
  const id = "x".repeat(256);
  const { lease } = await store.acquireLease(id);
  const log = (await (await fetch(url[1] + "/proglog.v1.Logs/List", {
    method: "POST",
    headers: { "content-type": "application/json" },
    body: JSON.stringify({ prefix }),
  })).json()).logs[0].name;
  const heartbeat = await fetch(url[1] + "/v1/stream/" + log + "?offset=-1&live=long-poll");
  await heartbeat.arrayBuffer();
  await store.append(id, "Hello, ", lease);
  await store.append(id, new TextEncoder().encode("wörld"), lease);
  await store.finalize(id, "error", "rate limit", lease);
  const seen = [heartbeat.status, await store.status(id), await store.status("none")];
  try {
    for await (const { chunk } of store.read(id, "", new AbortController().signal)) {
      seen.push(new TextDecoder().decode(chunk));
    }
  } catch (error) {
    seen.push(error.message);
  }
  await store.delete(id);
  seen.push(await store.append(id, "late", lease).catch((error) => error.code));
  await store.acquire("open");
  return JSON.stringify(seen);
};
`;
const EXPECTED =
  '[200,"error","missing","Hello, wörld","rate limit","missing"]';
const decoder = new TextDecoder();

Deno.test("the resumable store runs in other runtimes", async (t) => {
  const directory = Deno.makeTempDirSync({ prefix: "proglog_runtimes_" });
  const server = Deno.serve(
    { hostname: "127.0.0.1", port: 0, onListen: () => undefined },
    () => new Response("", { headers: { "content-type": "text/html" } }),
  );
  const page = `http://127.0.0.1:${server.addr.port}`;
  const options = {
    ...agentOptions(directory, { kind: "insecure" }),
    corsOrigins: [page],
  };
  try {
    const script = await bundle(directory);
    await withAgent(options, async ({ address }) => {
      const urls = [
        `http://127.0.0.1:${await freePort()}`,
        `http://${address}`,
      ];
      const call = (prefix) => `run(${JSON.stringify(urls)}, "${prefix}")`;
      const [node, worker] = [nodeRuntime(), workerd()];
      await stepWith(t, node, "Node", async () => {
        const file = join(directory, "node.mjs");
        await Deno.writeTextFile(
          file,
          `${script}\nconsole.log(await ${call("node")});`,
        );
        assert.equal((await output(node.path, [file])).trim(), EXPECTED);
      });
      await stepWith(t, chromium(), "Chromium", async () => {
        assert.equal(
          await runInChromium(page, script, call("browser")),
          EXPECTED,
        );
      });
      await stepWith(t, worker, "workerd", async () => {
        const module = `${script}
export default { fetch: async () => new Response(await ${
  call("worker")
}.catch((error) => error.stack)) };`;
        assert.equal(
          await runInWorkerd(worker.path, directory, module),
          EXPECTED,
        );
      });
    });
  } finally {
    await server.shutdown();
    Deno.removeSync(directory, { recursive: true });
  }
});

async function output(command: string, args: string[]): Promise<string> {
  const { success, stdout, stderr } = await new Deno.Command(command, { args })
    .output();
  assert.ok(success, decoder.decode(stderr));
  return decoder.decode(stdout);
}

async function bundle(directory: string): Promise<string> {
  const file = join(directory, "program.mjs");
  await Deno.writeTextFile(file, PROGRAM);
  return await output(Deno.execPath(), [
    "bundle",
    "--quiet",
    "--platform",
    "browser",
    file,
  ]);
}

async function runInChromium(page: string, script: string, expression: string) {
  const browser = await playwright.launch({
    executablePath: CHROMIUM,
    args: ["--no-sandbox"],
  });
  try {
    const tab = await browser.newPage();
    await tab.goto(page);
    await tab.addScriptTag({ type: "module", content: script });
    await tab.waitForFunction("globalThis.run !== undefined");
    return await tab.evaluate(expression);
  } finally {
    await browser.close();
  }
}

/** Serves `module` without Node compatibility, and returns its response to one request. */
async function runInWorkerd(
  program: string,
  directory: string,
  module: string,
) {
  const address = `127.0.0.1:${await freePort()}`;
  const config = join(directory, "config.capnp");
  await Deno.writeTextFile(join(directory, "worker.mjs"), module);
  await Deno.writeTextFile(
    config,
    `using Workerd = import "/workerd/workerd.capnp";
const config :Workerd.Config = (
  services = [
    (name = "main", worker = (
      modules = [(name = "worker", esModule = embed "worker.mjs")],
      compatibilityDate = "2025-01-01",
    )),
    (name = "internet", network = (allow = ["local"])),
  ],
  sockets = [(name = "http", address = "${address}", http = (), service = "main")],
);`,
  );
  const child = new Deno.Command(program, {
    args: ["serve", config],
    stdin: "null",
  }).spawn();
  try {
    let response;
    await until("workerd listens", async () => {
      response = await fetch(`http://${address}`).catch(() => undefined);
      return response !== undefined;
    });
    return await response.text();
  } finally {
    child.kill("SIGKILL");
    await child.status;
  }
}
