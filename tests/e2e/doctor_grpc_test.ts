// Tests the `doctor` check that an unmodified gRPC client can reach the agent.
// The tests use real agents, and run `doctor` from source and from the bundle.

import assert from "node:assert/strict";
import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import { LINUX, testWith } from "../support/requirements.ts";
import { scale } from "../support/scale.ts";
import { bundle } from "../../scripts/release/compile.ts";
import { RUN_ARGUMENTS } from "../../scripts/release/self_extracting.ts";
import { type RunOptions, Workspace } from "./support/process.ts";

/**
 * Environment overrides that keep the commands from inheriting the test's proxy
 * settings.
 */
const BASE_ENV = {
  grpc_proxy: "",
  https_proxy: "",
  http_proxy: "",
  no_grpc_proxy: "",
  no_proxy: "",
  // Deno would send its update check through the proxy.
  DENO_NO_UPDATE_CHECK: "1",
};

/**
 * Runs `doctor`, and returns its exit code and its diagnoses of the gRPC
 * client.
 */
async function runDoctor(
  workspace: Workspace,
  flags: string[],
  options: RunOptions = {},
) {
  const { code, stdout, stderr } = await workspace.run(
    ["doctor", "--json", "--dir", workspace.directory, ...flags],
    { ...options, env: { ...BASE_ENV, ...options.env } },
  );
  assert.doesNotMatch(
    stderr,
    /^(?!proglog: )./m,
    `unexpected output: ${stderr}`,
  );
  const diagnoses = JSON.parse(stdout).diagnoses.filter((
    { what }: { what: string },
  ) => what.includes("stock gRPC client"));
  return { code, stdout, diagnoses };
}

function success(address: string) {
  return [{
    ok: true,
    what: `a stock gRPC client (grpc-js) reaches ${address}`,
  }];
}

/**
 * Starts a TCP server on a free port. Disposing of it closes its connections.
 */
async function listen(host: string, handle: (socket: Socket) => void) {
  const sockets: Socket[] = [];
  const server = createServer((socket) => {
    sockets.push(socket);
    // A command may reset its connections when it exits.
    handle(socket.on("error", () => socket.destroy()));
  });
  await once(server.listen(0, host), "listening");
  return {
    address: `${host}:${(server.address() as AddressInfo).port}`,
    async [Symbol.asyncDispose]() {
      for (const socket of sockets) socket.destroy();
      await once(server.close(), "close");
    },
  };
}

/** Relays a connection to the agent. */
function relay(socket: Socket, agentPort: number) {
  const upstream = connect(agentPort, "127.0.0.1");
  upstream.on("error", () => socket.destroy());
  socket.on("close", () => upstream.destroy());
  socket.pipe(upstream).pipe(socket);
}

/** Starts an HTTP proxy that tunnels to the agent, or denies every request. */
async function startProxy(agentPort: number, policy: "allow" | "deny") {
  const targets: string[] = [];
  const server = await listen(
    "127.0.0.1",
    (socket) =>
      socket.once("data", (request) => {
        targets.push(/^CONNECT (\S+)/.exec(`${request}`)?.[1] ?? "");
        if (policy === "deny") {
          socket.end("HTTP/1.1 403 Forbidden\r\n\r\n");
          return;
        }
        socket.write("HTTP/1.1 200 OK\r\n\r\n");
        relay(socket, agentPort);
      }),
  );
  return { ...server, url: `http://user:secret@${server.address}`, targets };
}

for (const security of scale({ small: ["TLS"], full: ["TLS", "--insecure"] })) {
  Deno.test(`doctor checks a stock gRPC client against an agent with ${security}`, (t) =>
    Workspace.use(async (workspace) => {
      const args = security === "TLS" ? [] : ["--insecure"];
      const agent = await workspace.agent({ args });
      const address = `127.0.0.1:${agent.rpcPort}`;
      const flags = ["--addr", address, ...args];

      await t.step("by IP address and by host name", async () => {
        for (const target of [address, `localhost:${agent.rpcPort}`]) {
          const { diagnoses } = await runDoctor(workspace, [
            "--addr",
            target,
            ...args,
          ]);
          assert.deepEqual(diagnoses, success(target));
        }
      });

      await t.step("through a proxy that allows the tunnel", async () => {
        await using proxy = await startProxy(agent.rpcPort, "allow");
        const { diagnoses } = await runDoctor(workspace, flags, {
          env: { https_proxy: proxy.url },
        });
        assert.deepEqual(diagnoses, success(address));
        assert.deepEqual(proxy.targets, [address]);
      });

      await t.step(
        "reports a proxy that denies the tunnel, but not its password",
        async () => {
          await using proxy = await startProxy(agent.rpcPort, "deny");
          const env = { https_proxy: proxy.url };
          const { code, stdout, diagnoses: [diagnosis] } = await runDoctor(
            workspace,
            flags,
            { env },
          );
          assert.equal(code, 3);
          assert.equal(diagnosis.ok, false);
          assert.match(
            diagnosis.what,
            /cannot reach .* through the proxy in https_proxy: 14 UNAVAILABLE/,
          );
          assert.match(diagnosis.remedy, /no_proxy/);
          assert.doesNotMatch(stdout, /secret/);

          const bypassed = await runDoctor(workspace, flags, {
            env: { ...env, no_proxy: "127.0.0.1" },
          });
          assert.deepEqual(bypassed.diagnoses, success(address));
        },
      );

      await t.step(
        "omits an address that proglog cannot reach either",
        async () => {
          const listener = Deno.listen({ hostname: "127.0.0.1", port: 0 });
          const closed = `127.0.0.1:${listener.addr.port}`;
          listener.close();
          const { diagnoses } = await runDoctor(workspace, [
            ...flags,
            "--addr",
            closed,
            "--timeout",
            "2s",
          ]);
          assert.deepEqual(diagnoses, success(address));
        },
      );
    }));
}

testWith(
  LINUX,
  "doctor fails the grpc-js check for an IP address that the certificate lacks",
  () =>
    Workspace.use(async (workspace) => {
      const agent = await workspace.agent();
      await using alias = await listen(
        "127.0.0.2",
        (socket) => relay(socket, agent.rpcPort),
      );
      const { diagnoses } = await runDoctor(workspace, [
        ...agent.address,
        "--addr",
        alias.address,
      ]);
      assert.deepEqual(diagnoses, success(agent.address[1] ?? ""));
    }),
);

Deno.test("doctor reports a certificate file that proglog accepts and grpc-js does not", () =>
  Workspace.use(async (workspace) => {
    const agent = await workspace.agent();
    const path = workspace.path("config/root-client.pem");
    await Deno.writeTextFile(
      path,
      (await Deno.readTextFile(path)).replace(/^/gm, "  "),
    );
    const { code, diagnoses: [diagnosis] } = await runDoctor(
      workspace,
      agent.address,
    );
    assert.equal(code, 3);
    assert.match(diagnosis.what, /cannot reach .*, although proglog can: ./);
    assert.match(diagnosis.remedy, /plain PEM/);
  }));

Deno.test("doctor loads grpc-js from the bundle, without access to npm", () =>
  Workspace.use(async (workspace) => {
    const file = workspace.path("proglog.js");
    await bundle(file);
    const text = await Deno.readTextFile(file);
    assert.ok(
      !text.includes("makeGenericClientConstructor"),
      "grpc-js is not compressed",
    );
    assert.ok(
      text.includes("\n// npm/@grpc/grpc-js/"),
      "the SBOM would omit grpc-js",
    );
    const agent = await workspace.agent();
    const { diagnoses } = await runDoctor(workspace, agent.address, {
      program: [Deno.execPath(), ...RUN_ARGUMENTS.split(" "), file],
      env: { DENO_DIR: workspace.path("deno_dir") },
    });
    assert.deepEqual(diagnoses, success(agent.address[1] ?? ""));
  }));
