/**
 * Runs the examples that docs/clients.md and docs/reference/records.md show or
 * link to, against a real agent. npm_package_test.ts repeats one on Node.
 */
import assert from "node:assert/strict";
import { join } from "node:path";
import { startNginx } from "../e2e/support/nginx.ts";
import { Workspace } from "../e2e/support/process.ts";
import { chromium as playwright } from "../support/browser_tools.ts";
import { runProgram } from "../../scripts/tools/run_program.ts";
import { readCodeBlocks } from "../support/code_blocks.ts";
import { allOf, testWith } from "../support/requirements.ts";
import { runPage } from "../support/transcript.ts";
import {
  CHROMIUM,
  chromium,
  curl,
  golang,
  INTEROP_DIRECTORY,
  nginx,
  PYTHON,
  python,
} from "./programs.ts";
import { goLibrary } from "./restarts/libraries.ts";

const ROOT = join(INTEROP_DIRECTORY, "../..");
const PROTOS = join(ROOT, "net/rpc/proto");

/** Returns the code of a block of a page. */
async function readExample(page: string, name: string): Promise<string> {
  const blocks = await readCodeBlocks(page);
  return blocks.find((block) => block.name === name).code;
}

/** Returns the text of a file in examples/. */
function readProgram(name: string): Promise<string> {
  return Deno.readTextFile(join(ROOT, "examples", name));
}

/**
 * Writes an example to a file, runs the command line that `run` returns for it,
 * and returns its stdout.
 */
async function runExample(
  program: { code: string; file: string },
  run: (file: string) => readonly string[],
  env: Record<string, string> = {},
): Promise<string> {
  let output = "";
  await Workspace.use(async (workspace) => {
    const agent = await workspace.agent();
    const file = workspace.path(program.file);
    await Deno.writeTextFile(file, program.code);
    const [command = "", ...args] = run(file);
    const { success, stdout, stderr } = await new Deno.Command(command, {
      args,
      env: {
        CONFIG_DIR: workspace.path("config"),
        ADDR: `127.0.0.1:${agent.rpcPort}`,
        ...env,
      },
    }).output();
    const text = new TextDecoder();
    assert.ok(success, text.decode(stderr));
    output = text.decode(stdout);
  });
  return output;
}

/** The Go module whose pinned franz-go the page's program uses. */
const GO_MODULE = join(INTEROP_DIRECTORY, "restarts/go");

testWith(
  allOf(curl(), python(), goLibrary("franz-go").requirement),
  "docs/clients.md: the programs print what the page shows",
  async () => {
    const read = (name: string) => Deno.readTextFileSync(join(GO_MODULE, name));
    // The page's shell has another home, but shares Go's caches and proxy.
    const names = ["GOCACHE", "GOMODCACHE", "GOPROXY", "GOSUMDB"];
    const settings = await runProgram("go", ["env", "-json", ...names]);
    // With empty caches, the page's build would take long enough to count as a hang.
    const library = "github.com/twmb/franz-go/pkg/kgo";
    await runProgram("go", ["build", "-C", GO_MODULE, library]);
    await runPage("docs/clients.md", {
      before: [
        "proglog certs init",
        "proglog agent --kafka-addr 127.0.0.1:9092 &",
      ],
      files: { "go.mod": read("go.mod"), "go.sum": read("go.sum") },
      env: JSON.parse(new TextDecoder().decode(settings)),
      replacements: { "python3 ": `${PYTHON} ` },
    });
  },
);

testWith(
  curl(),
  "docs/streams.md: the HTTP stream example works",
  async () => {
    const program = {
      code: await readExample("docs/streams.md", "stream"),
      file: "stream.sh",
    };
    const text = await runExample(program, (file) => ["bash", file]);
    assert.equal(text, '[{"hello":1},{"hello":2}]');
  },
);

testWith(
  python(),
  "docs/reference/records.md: the Python example works",
  async () => {
    const program = {
      code: await readProgram("json_client.py"),
      file: "client.py",
    };
    const text = await runExample(program, (file) => [PYTHON, file]);
    assert.equal(text, "0 hello\n");
  },
);

testWith(
  python(),
  "docs/clients.md: the retry and cursor example works",
  async () => {
    const program = {
      code: await readProgram("json_cursor.py"),
      file: "cursor.py",
    };
    const twice = (
      file: string,
    ) => ["sh", "-ec", '"$0" "$1"; "$0" "$1"', PYTHON, file];
    const text = await runExample(program, twice);
    assert.equal(text, "0 debit\n1 credit\n2 debit\n3 credit\n");
  },
);

testWith(
  golang(),
  "docs/reference/records.md: the Go examples work",
  async () => {
    const gopath = await Deno.makeTempDir({ prefix: "proglog_go_" });
    await Deno.mkdir(`${gopath}/src`);
    try {
      const protoc = await new Deno.Command("protoc", {
        args: [
          "-I",
          PROTOS,
          `--go_out=plugins=grpc:${gopath}/src`,
          "log/v1/log.proto",
        ],
      }).output();
      assert.ok(protoc.success, new TextDecoder().decode(protoc.stderr));
      const env = {
        GO111MODULE: "off",
        GOPATH: `${gopath}:/usr/share/gocode`,
        GOFLAGS: "-p=1",
      };
      const run = async (name: string) => {
        const program = { code: await readProgram(name), file: name };
        return await runExample(program, (file) => ["go", "run", file], env);
      };
      assert.equal(await run("grpc_client.go"), "0 hello\n");
      const offsets = (await run("grpc_combining.go")).trim().split("\n");
      assert.deepEqual(
        offsets.map(Number).sort((a, b) => a - b),
        Array.from({ length: 64 }, (_, n) => n),
      );
    } finally {
      await Deno.remove(gopath, { recursive: true });
    }
  },
);

testWith(
  chromium(),
  "docs/reference/records.md: the browser example works",
  async () => {
    await Workspace.use(async (workspace) => {
      const page = await readProgram("browser.html");
      const server = Deno.serve(
        { hostname: "127.0.0.1", port: 0, onListen: () => undefined },
        () => new Response(page, { headers: { "content-type": "text/html" } }),
      );
      const origin = `http://127.0.0.1:${server.addr.port}`;
      const issued = await workspace.run(["tokens", "issue", "root"]);
      assert.equal(issued.code, 0, issued.stderr);
      const agent = await workspace.agent({
        args: [
          "--tokens-file",
          workspace.path("config/tokens"),
          "--cors-origin",
          origin,
        ],
      });
      const browser = await playwright.launch({
        executablePath: CHROMIUM,
        // The browser does not trust the test CA.
        args: ["--no-sandbox", "--ignore-certificate-errors"],
      });
      try {
        const tab = await browser.newPage();
        const fragment = `127.0.0.1:${agent.rpcPort},${issued.stdout.trim()}`;
        await tab.goto(`${origin}/#${fragment}`);
        await tab.waitForFunction("document.title === 'hello'");
      } finally {
        await browser.close();
        await server.shutdown();
      }
    });
  },
);

testWith(
  nginx(),
  "docs/reference/records.md: the nginx configuration proxies calls and live streams",
  async () => {
    await Workspace.use(async (workspace) => {
      const issued = await workspace.run(["tokens", "issue", "root"]);
      const authorization = `Bearer ${issued.stdout.trim()}`;
      const tokens = workspace.path("config/tokens");
      const agent = await workspace.agent({ args: ["--tokens-file", tokens] });
      const port = freePort();
      const files = {
        "listen 443": `listen 127.0.0.1:${port}`,
        "/etc/ssl/public.pem": workspace.path("config/server.pem"),
        "/etc/ssl/public-key.pem": workspace.path("config/server-key.pem"),
        "127.0.0.1:8400": `127.0.0.1:${agent.rpcPort}`,
      };
      const server = Object.entries(files).reduce(
        (text, [documented, actual]) => text.replace(documented, actual),
        await readExample("docs/reference/records.md", "proxy"),
      );
      await using proxy = await startNginx(workspace, server);
      const ca = await Deno.readTextFile(workspace.path("config/ca.pem"));
      using client = Deno.createHttpClient({ caCerts: [ca] });
      const request = async (path: string, type: string, body?: string) => {
        const response = await fetch(`https://127.0.0.1:${port}/${path}`, {
          client,
          method: body === undefined ? "GET" : "POST",
          headers: { authorization, "content-type": type },
          body: body ?? null,
        });
        assert.ok(response.ok, `${response.status} ${proxy.pid}`);
        return response;
      };
      const json = "application/json";
      const record = { value: btoa("hello") };
      const produced = await request(
        "log.v1.Log/Produce",
        json,
        JSON.stringify({ record }),
      );
      await produced.body?.cancel();
      const stop = JSON.stringify({ atEnd: "AT_END_STOP" });
      const read = await request("log.v1.Log/ConsumeStream", json, stop);
      assert.match(await read.text(), /aGVsbG8=/);
      // Live events must arrive immediately, without being buffered by nginx.
      const live = await request("v1/stream/default?offset=-1&live=sse", json);
      let events = "";
      for await (const part of live.body ?? []) {
        events += new TextDecoder().decode(part);
        if (events.includes("event: control")) break;
      }
    });
  },
);

function freePort(): number {
  using listener = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  return listener.addr.port;
}
