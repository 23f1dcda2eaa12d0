/**
 * Tests every client and every listener against the same table of genuine and forged
 * endpoints, on loopback.
 */
import assert from "node:assert/strict";
import { join } from "node:path";
import { readIdentity } from "../../../../certs/subject.ts";
import { createClock, createScheduler } from "../../../../net/os/clock.ts";
import { listen, listenerLimits } from "../../../../net/transport/listener.ts";
import { scale } from "../../../support/scale.ts";
import { CLIENTS, stopClients } from "./clients.ts";
import {
  ENDPOINTS,
  OPENSSL_CHAINS,
  TEST_CAS,
  VALID_MATERIAL,
} from "./endpoints.ts";
import { runRawClient, startRawServer } from "./raw_tls.ts";

/** The chains of OpenSSL that every client and listener meets outside a soak. */
const MAIN_CHAINS = /^(p521_sha256|rsa2048_pss_sha256|unsupported_sha1)/;

/** Returns the endpoints for a client or a listener. The first of each meets them all. */
function selectEndpoints(position: number) {
  const main = ENDPOINTS.filter((endpoint) =>
    !OPENSSL_CHAINS.includes(endpoint) || MAIN_CHAINS.test(endpoint.name)
  );
  return position === 0 ? ENDPOINTS : scale({ small: main, full: ENDPOINTS });
}

Object.entries(CLIENTS).forEach(([clientName, call], position) => {
  Deno.test(`${clientName} sends a request only to a verified server`, async () => {
    const directory = Deno.makeTempDirSync({ prefix: "proglog_trust_" });
    const caFile = join(directory, "ca.pem");
    const problems = [];
    for (const endpoint of selectEndpoints(position)) {
      const { name, reason, ca = TEST_CAS } = endpoint;
      Deno.writeTextFileSync(caFile, ca);
      const server = await startRawServer(endpoint);
      const failure = await call({ port: server.port, caFile });
      const connections = await server.close();
      const isReached = connections.some((data) => data !== undefined);
      if (connections.length === 0) problems.push(`${name}: no connection`);
      if (isReached !== (reason === undefined)) {
        problems.push(`${name}: ${isReached ? "reached" : failure}`);
      } else if (reason?.test(failure) === false) {
        problems.push(`${name}: ${failure}`);
      }
    }
    stopClients();
    Deno.removeSync(directory, { recursive: true });
    assert.deepEqual(problems, []);
  });
});

/** The ways in which a client reaches a listener of an agent. */
const LISTENERS = [
  { name: "gRPC", protocol: "h2" },
  { name: "HTTP/1.1", protocol: "http/1.1" },
  { name: "Raft", protocol: "proglog-raft/1" },
  { name: "Kafka", protocol: undefined, fixedProtocol: "kafka" },
].flatMap((row) => [
  { ...row, admitsAnonymous: false },
  { ...row, name: `${row.name} with tokens`, admitsAnonymous: true },
]);

LISTENERS.forEach((row, position) => {
  const { name, protocol, fixedProtocol, admitsAnonymous } = row;
  Deno.test(`the listener of ${name} serves only a verified client`, async () => {
    let outcome = "";
    const accept = ({ socket }) => {
      outcome = "served";
      socket.end().resume();
      return { drain: () => socket.end(), destroy: () => socket.destroy() };
    };
    const listener = await listen({
      host: "127.0.0.1",
      port: 0,
      tls: VALID_MATERIAL,
      identify: readIdentity,
      admitsAnonymous: () => admitsAnonymous,
      protocols: new Map([[protocol ?? fixedProtocol, accept]]),
      fixedProtocol,
      clock: createClock(),
      scheduler: createScheduler(),
      limits: listenerLimits(10_000),
      onRejected: ({ reason }) => outcome ||= reason,
    });
    const problems = [];
    for (const endpoint of selectEndpoints(position)) {
      if (endpoint.isForServers) continue;
      outcome = "";
      listener.setSecureContext({
        ...VALID_MATERIAL,
        ca: endpoint.ca ?? TEST_CAS,
      });
      await runRawClient({ port: listener.port, protocol }, endpoint);
      if ((outcome === "served") !== (endpoint.reason === undefined)) {
        problems.push(`${endpoint.name}: ${outcome}`);
      }
    }
    await listener.close({ drainMs: 0 });
    assert.deepEqual(problems, []);
  });
});
