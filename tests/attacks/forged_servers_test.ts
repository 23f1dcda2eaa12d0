/**
 * Runs the table of forged servers against the clients that need a process of their own:
 * those that trust the runtime's CAs, and the client on Node.
 */
import assert from "node:assert/strict";
import { join } from "node:path";
import {
  type Endpoint,
  ENDPOINTS,
  TEST_CAS,
} from "../net/transport/tls/endpoints.ts";
import { startRawServer } from "../net/transport/tls/raw_tls.ts";
import { scale } from "../support/scale.ts";

const ROOT = join(import.meta.dirname!, "..", "..");
const FORGED = ENDPOINTS.filter(({ reason, ca }) => reason && !ca);

/** Starts a server for each endpoint, and returns the names of those that get data. */
async function findReached(
  endpoints: readonly Endpoint[],
  call: (ports: string[], directory: string) => Promise<void>,
): Promise<string[]> {
  const directory = Deno.makeTempDirSync({ prefix: "proglog_forged_" });
  Deno.writeTextFileSync(join(directory, "ca.pem"), TEST_CAS);
  const servers = await Promise.all(endpoints.map(startRawServer));
  await call(servers.map(({ port }) => `${port}`), directory);
  const connections = await Promise.all(servers.map((it) => it.close()));
  Deno.removeSync(directory, { recursive: true });
  assert.ok(connections.every(({ length }) => length > 0));
  return endpoints.filter((_, index) => connections[index].some(Boolean))
    .map(({ name }) => name);
}

async function run(program: string, args: string[], env = {}) {
  const defaults = { NO_PROXY: "*", NODE_EXTRA_CA_CERTS: "" };
  const options = { args, cwd: ROOT, env: { ...defaults, ...env } };
  const { success, stderr } = await new Deno.Command(program, options).output();
  assert.ok(success, new TextDecoder().decode(stderr));
}

for (
  const [client, variable] of [
    ["s3", "DENO_CERT"],
    ["s3", "NODE_EXTRA_CA_CERTS"],
    ["traces", "DENO_CERT"],
    ["resumable", "DENO_CERT"],
  ]
) {
  Deno.test(`the client ${client} with ${variable} reaches no forged server`, async () => {
    const forged = FORGED.filter((it) => !it.isAcceptedByRuntime);
    // With this variable, each handshake parses all public CAs.
    const step = variable === "DENO_CERT" ? 1 : scale({ small: 5, full: 1 });
    const script = "tests/attacks/support/call_with_runtime_cas.ts";
    const reached = await findReached(
      [ENDPOINTS[0], ...forged.filter((_, index) => index % step === 1 % step)],
      (ports, directory) =>
        run(Deno.execPath(), ["run", "-A", script, client, ...ports], {
          [variable]: join(directory, "ca.pem"),
        }),
    );
    assert.deepEqual(reached, [ENDPOINTS[0].name]);
  });
}

const NODE_PROGRAM = `
import { once } from "node:events";
import { readFileSync } from "node:fs";
import tls from "node:tls";
import { TlsClient } from "./tls_client.mjs";
tls.DEFAULT_ECDH_CURVE = "X25519";
const ca = readFileSync(new URL("ca.pem", import.meta.url), "utf8");
for (const port of process.argv.slice(2)) {
  const socket = new TlsClient({ ca }).connect({ host: "localhost", port: Number(port) });
  socket.resume().write("request");
  await once(socket, "close").catch(() => undefined);
}`;

Deno.test("TlsClient on Node reaches only servers that have proved their key", async () => {
  const valid = ENDPOINTS.filter(({ name }) =>
    /^a (valid certificate$|common name without|trusted intermediate)/.test(
      name,
    )
  );
  const reached = await findReached(
    [...valid, ...FORGED],
    async (ports, directory) => {
      const output = join(directory, "tls_client.mjs");
      const source = "net/transport/tls_client.ts";
      await run(Deno.execPath(), ["bundle", "--output", output, source]);
      Deno.writeTextFileSync(join(directory, "main.mjs"), NODE_PROGRAM);
      await run("node", [join(directory, "main.mjs"), ...ports]);
    },
  );
  // Node checks the key of a version 1 certificate, so its true holder is accepted.
  assert.equal(valid.length, 3);
  assert.deepEqual(reached, [...valid.map(({ name }) => name), "version 1"]);
});
