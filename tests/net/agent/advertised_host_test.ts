/**
 * Tests the start-up check that the server certificate covers the advertised
 * host.
 */
import assert from "node:assert/strict";
import { join } from "node:path";
import {
  checkAdvertisedHost,
  findHostMismatch,
} from "../../../net/agent/advertised_host.ts";
import type { AgentOptions } from "../../../net/agent/agent_config.ts";
import { initSecurityFiles } from "../../../net/auth/pki.ts";
import { renewCertificates } from "../../support/renewal.ts";
import { createCertificate } from "../../../certs/x509.ts";
import { createLogger } from "../../../net/telemetry/logger.ts";
import { agentOptions, tlsSecurity } from "../../support/agent_in_process.ts";

const ADDRESS = { host: "10.0.0.1", port: 8400 };
const SEEDS = ["log2.example.net:8401"];

interface Row {
  readonly name: string;
  readonly options: Partial<AgentOptions>;
  readonly expect: "starts" | "warns" | "fails";
}

const ROWS: readonly Row[] = [
  {
    name: "a joining node whose address is not in the certificate",
    options: { rpcAddress: ADDRESS, joinSeeds: SEEDS },
    expect: "fails",
  },
  {
    name:
      "a node with --bootstrap-expect whose address is not in the certificate",
    options: { rpcAddress: ADDRESS, bootstrapExpect: 3 },
    expect: "fails",
  },
  {
    name: "an advertised name that is in the certificate",
    options: {
      rpcAddress: ADDRESS,
      advertiseRpcAddress: { host: "log1.example.net", port: 8400 },
      joinSeeds: SEEDS,
    },
    expect: "starts",
  },
  {
    name: "an advertised name that is not in the certificate",
    options: {
      advertiseRpcAddress: { host: "log9.example.net", port: 8400 },
      joinSeeds: SEEDS,
    },
    expect: "fails",
  },
  {
    name: "a single node whose address is not in the certificate",
    options: { rpcAddress: ADDRESS },
    expect: "warns",
  },
  {
    name: "a loopback address that is not in the certificate",
    options: { rpcAddress: { host: "127.0.0.7", port: 0 }, joinSeeds: SEEDS },
    expect: "warns",
  },
];

/** Runs the check and returns its log output. */
function check(directory: string, overrides: Partial<AgentOptions>): string {
  const lines: string[] = [];
  const write = (line: string) => lines.push(line);
  const options = agentOptions(directory, tlsSecurity(directory));
  const cert = Deno.readTextFileSync(join(directory, "server.pem"));
  const logger = createLogger({ level: "info", format: "text", write });
  checkAdvertisedHost({ ...options, ...overrides }, { cert }, logger);
  return lines.join("");
}

function withFiles(test: (directory: string) => void): void {
  const directory = Deno.makeTempDirSync({ prefix: "proglog_host_" });
  try {
    initSecurityFiles({ directory, hosts: ["log1.example.net"] });
    test(directory);
  } finally {
    Deno.removeSync(directory, { recursive: true });
  }
}

for (const { name, options, expect } of ROWS) {
  Deno.test(`checkAdvertisedHost(): ${name}: ${expect}`, () =>
    withFiles((directory) => {
      if (expect === "fails") {
        assert.throws(() => check(directory, options), {
          code: "invalid_argument",
        });
        return;
      }
      const line = check(directory, options);
      assert.equal(line === "" ? "starts" : "warns", expect, line);
    }));
}

const UNCOVERED_HOST = { rpcAddress: ADDRESS, joinSeeds: SEEDS };

Deno.test("checkAdvertisedHost() suggests a command that fixes the certificate", () =>
  withFiles((directory) => {
    const command =
      `run \`CONFIG_DIR=${directory} proglog certs renew --host 10.0.0.1\``;
    assert.throws(
      () => check(directory, UNCOVERED_HOST),
      ({ message }: Error) => message.includes(command),
    );
    renewCertificates({ directory, hosts: ["10.0.0.1"] });
    assert.equal(check(directory, UNCOVERED_HOST), "");
  }));

Deno.test("checkAdvertisedHost() refers to the machine with the CA key if the key is not local", () =>
  withFiles((directory) => {
    Deno.removeSync(join(directory, "ca-key.pem"));
    assert.throws(
      () => check(directory, UNCOVERED_HOST),
      /ca-key.pem.*`proglog invite node 10.0.0.1`/,
    );
  }));

Deno.test("checkAdvertisedHost() also checks certificates from an external CA", () =>
  withFiles((directory) => {
    const issue = (...hosts: readonly string[]) => {
      const times = { notBeforeMs: 0, notAfterMs: 4e12 };
      const common = { hosts: [], uris: [], ...times };
      const authority = createCertificate({
        ...common,
        commonName: "Company CA",
        use: { kind: "ca" },
      });
      const { certificatePem } = createCertificate({
        ...common,
        commonName: "log1",
        use: { kind: "leaf", server: true, client: false },
        hosts,
      }, authority);
      Deno.writeTextFileSync(join(directory, "server.pem"), certificatePem);
    };
    issue("10.0.0.1");
    assert.equal(check(directory, UNCOVERED_HOST), "");
    issue("log1.example.net");
    assert.throws(
      () => check(directory, UNCOVERED_HOST),
      /only log1.example.net.* its CA .* name 10.0.0.1/,
    );
  }));

Deno.test("findHostMismatch() ignores the zone of an IPv6 address", () =>
  withFiles((directory) => {
    renewCertificates({ directory, hosts: ["fe80::1"] });
    const path = join(directory, "server.pem");
    const server = { cert: Deno.readTextFileSync(path), path };
    assert.equal(findHostMismatch("fe80::1%eth0", server), undefined);
    assert.notEqual(findHostMismatch("fe80::2%eth0", server), undefined);
  }));
