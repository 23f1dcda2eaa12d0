/** Tests the Kafka port of an agent: discovery, bad input and authentication. */
import assert from "node:assert/strict";
import { X509Certificate } from "node:crypto";
import type { TLSSocket } from "node:tls";
import { join } from "node:path";
import type { AgentOptions } from "../../../net/agent/agent_config.ts";
import { initSecurityFiles } from "../../../net/auth/pki.ts";
import { renewCertificates } from "../../support/renewal.ts";
import { SECURITY_FILES } from "../../../net/auth/security_files.ts";
import { issueToken, revokeTokens } from "../../../net/auth/tokens.ts";
import { MessageReader } from "../../../net/protocol/kafka/message_reader.ts";
import {
  DESCRIBE_CLUSTER,
  FIND_COORDINATOR,
} from "../../../net/protocol/kafka/messages/cluster.ts";
import {
  API_VERSIONS,
  SASL_AUTHENTICATE,
  SASL_HANDSHAKE,
} from "../../../net/protocol/kafka/messages/connection.ts";
import {
  agentOptions,
  type RunningAgent,
  tlsSecurity,
  withAgent,
} from "../../support/agent_in_process.ts";
import {
  encodeRequest,
  KAFKA_LOOPBACK,
  KafkaClient,
} from "../../support/kafka_client.ts";

const UTF8 = new TextEncoder();
const CLOSED = /closed the connection/;

async function withDirectory(
  test: (directory: string) => Promise<void>,
): Promise<void> {
  const directory = Deno.makeTempDirSync({ prefix: "proglog_kafka_" });
  try {
    await test(directory);
  } finally {
    Deno.removeSync(directory, { recursive: true });
  }
}

function withInsecureAgent(
  overrides: Partial<AgentOptions>,
  test: (running: RunningAgent) => Promise<void>,
): Promise<void> {
  return withDirectory((directory) =>
    withAgent({
      ...agentOptions(directory, { kind: "insecure" }),
      kafkaAddress: KAFKA_LOOPBACK,
      ...overrides,
    }, test)
  );
}

Deno.test("the Kafka port is off without an address, and insecure only on loopback", async () => {
  await withInsecureAgent(
    { kafkaAddress: undefined },
    ({ agent }) => Promise.resolve(assert.equal(agent.kafkaPort, undefined)),
  );
  await assert.rejects(
    withInsecureAgent(
      { kafkaAddress: { host: "0.0.0.0", port: 0 } },
      () => Promise.resolve(),
    ),
    /not a loopback address/,
  );
});

Deno.test("a Kafka client discovers the broker", (t) =>
  withInsecureAgent({
    advertiseKafkaAddress: { host: "broker.test", port: 0 },
    httpAddress: { ...KAFKA_LOOPBACK, ifPortInUse: "fail" },
  }, async ({ agent }) => {
    await using client = await KafkaClient.connect(agent.kafkaPort);
    await t.step(
      "ApiVersions of a future version gets error 35 in version 0",
      async () => {
        client.send(API_VERSIONS, 99, {});
        const reader = new MessageReader(await client.receiveMessage(), {
          version: 0,
          isFlexible: false,
        });
        reader.int32();
        const { errorCode, apiKeys } = API_VERSIONS.response.read(reader);
        assert.equal(errorCode, 35);
        assert.deepEqual(apiKeys.find(({ apiKey }) => apiKey === 18), {
          apiKey: 18,
          minVersion: 0,
          maxVersion: 4,
        });
        assert.deepEqual(
          (await client.request(API_VERSIONS, 4, {})).apiKeys,
          apiKeys,
        );
      },
    );
    await t.step("any credentials pass with --insecure", async () => {
      assert.equal(await client.logIn("anything"), 0);
    });
    await t.step(
      "the leader is the controller and the coordinator",
      async () => {
        const { controllerId, brokers } = await client.request(
          DESCRIBE_CLUSTER,
          0,
          {},
        );
        const address = { host: "broker.test", port: agent.kafkaPort };
        assert.deepEqual(brokers, [{
          isFenced: false,
          brokerId: controllerId,
          ...address,
          rack: null,
        }]);
        const described = await client.request(DESCRIBE_CLUSTER, 0, {
          includeClusterAuthorizedOperations: true,
        });
        // Every operation on the cluster except CLUSTER_ACTION.
        assert.equal(described.clusterAuthorizedOperations, 0b1_1101_1010_0000);
        const single = await client.request(FIND_COORDINATOR, 0, { key: "g" });
        assert.deepEqual([single.errorCode, single.nodeId], [0, controllerId]);
        const batch = await client.request(FIND_COORDINATOR, 4, {
          coordinatorKeys: ["g"],
        });
        assert.deepEqual(batch.coordinators, [{
          key: "g",
          nodeId: controllerId,
          ...address,
          errorCode: 0,
          errorMessage: null,
        }]);
      },
    );
    await t.step("the leader coordinates transactions", async () => {
      const response = await client.request(FIND_COORDINATOR, 2, {
        key: "t",
        keyType: 1,
      });
      assert.deepEqual(
        [response.errorCode, response.port],
        [0, agent.kafkaPort],
      );
    });
    await t.step("metrics count the requests of each API", async () => {
      const text =
        await (await fetch(`http://127.0.0.1:${agent.httpPort}/metrics`))
          .text();
      assert.match(
        text,
        /^proglog_kafka_requests_total{api="FindCoordinator"} 3$/m,
      );
      assert.match(text, /^proglog_kafka_connections 1$/m);
    });
  }));

Deno.test("bad input closes only its Kafka connection, and is logged", () =>
  withInsecureAgent({}, async ({ agent, lines }) => {
    await using bystander = await KafkaClient.connect(agent.kafkaPort);
    const truncated = encodeRequest(
      FIND_COORDINATOR,
      { version: 0, clientId: "cut" },
      { key: "g" },
    ).subarray(0, -1);
    const rows: [(client: KafkaClient) => unknown, RegExp][] = [
      [
        (client) => client.send({ ...API_VERSIONS, key: 999 }, 0, {}),
        /client_id=test .*API key 999/,
      ],
      [
        (client) => client.send(FIND_COORDINATOR, 9, {}),
        /version 9 of FindCoordinator/,
      ],
      [
        (client) => client.sendMessage(truncated),
        /client_id=cut .*Malformed FindCoordinator/,
      ],
      [(client) => client.sendMessage(new Uint8Array(0)), /truncated/],
      [
        (client) => client.socket.write(Uint8Array.of(6, 0x40, 0, 1)),
        /104857601 bytes/,
      ],
      [
        (client) =>
          client.sendMessage(new Uint8Array(2 ** 25 + 1).fill(3, 1, 2)),
        /33554433 bytes with API key 3/,
      ],
      [
        (client) => client.socket.write(Uint8Array.of(0x16, 3, 1, 2, 0)),
        /uses TLS/,
      ],
      [(client) => client.socket.write("GET / HTTP/1.1\r\n\r\n"), /uses HTTP/],
    ];
    const logged = () =>
      lines.filter((line) => line.includes("closed a Kafka connection"));
    for (const [index, [send, reason]] of rows.entries()) {
      await using client = await KafkaClient.connect(agent.kafkaPort);
      send(client);
      await assert.rejects(client.receiveMessage(), CLOSED);
      assert.match(logged()[index] ?? "", reason);
    }
    assert.equal(logged().filter((line) => /warn/i.test(line)).length, 1);
    assert.equal((await bystander.request(API_VERSIONS, 0, {})).errorCode, 0);
  }));

interface SecureFixture {
  readonly directory: string;
  readonly tokensFile: string;
  readonly tokens: { readonly valid: string; readonly expired: string };
  readonly lines: readonly string[];
  connect(credentials?: { cert: string; key: string }): Promise<KafkaClient>;
}

function withSecureAgent(
  test: (fixture: SecureFixture) => Promise<void>,
): Promise<void> {
  return withDirectory((directory) => {
    initSecurityFiles({ directory });
    const tokensFile = join(directory, "tokens");
    Deno.writeTextFileSync(tokensFile, "");
    const tokens = {
      valid: issueToken(tokensFile, {
        subject: "root",
        untilMs: Date.now() + 3_600_000,
      }),
      expired: issueToken(tokensFile, { subject: "root", untilMs: 1 }),
    };
    const ca = Deno.readTextFileSync(join(directory, "ca.pem"));
    const options = agentOptions(directory, {
      ...tlsSecurity(directory),
      tokensFile,
    });
    return withAgent(
      { ...options, kafkaAddress: KAFKA_LOOPBACK },
      ({ agent, lines }) =>
        test({
          directory,
          tokensFile,
          tokens,
          lines,
          connect: (credentials) =>
            KafkaClient.connect(agent.kafkaPort, {
              tls: { ca, ...credentials },
            }),
        }),
    );
  });
}

/** Waits for a log line. The agent takes up to four seconds to reload a file. */
async function untilLogged(
  lines: readonly string[],
  pattern: RegExp,
): Promise<void> {
  for (let n = 0; !lines.some((line) => pattern.test(line)); n++) {
    assert.ok(n < 600, `The agent did not log ${pattern}`);
    await new Promise((resolve) => setTimeout(resolve, 50));
  }
}

async function assertServed(client: KafkaClient): Promise<void> {
  assert.equal((await client.request(DESCRIBE_CLUSTER, 0, {})).errorCode, 0);
}

Deno.test("an agent warns if its certificate does not cover the advertised Kafka host", () =>
  withDirectory(async (directory) => {
    initSecurityFiles({ directory });
    const options = {
      ...agentOptions(directory, tlsSecurity(directory)),
      kafkaAddress: KAFKA_LOOPBACK,
      advertiseKafkaAddress: { host: "broker.test", port: 0 },
    };
    const collectWarnings = async (): Promise<string[]> => {
      let warnings: string[] = [];
      await withAgent(options, ({ lines }) => {
        warnings = lines.filter((line) => line.includes("cannot verify"));
        return Promise.resolve();
      });
      return warnings;
    };
    const warnings = await collectWarnings();
    assert.equal(warnings.length, 1);
    assert.match(warnings[0]!, /warn.*Kafka clients cannot verify/i);
    assert.match(warnings[0]!, /proglog certs renew --host broker\.test`/);
    renewCertificates({ directory, hosts: ["broker.test"] });
    assert.deepEqual(await collectWarnings(), []);
  }));

Deno.test("a Kafka client is served with a certificate or a token, and reloads of both apply", () =>
  withSecureAgent(async ({ directory, tokensFile, tokens, lines, connect }) => {
    const read = (name: string) => Deno.readTextFileSync(join(directory, name));
    const { certificate, key } = SECURITY_FILES.rootClient;
    await using certified = await connect({
      cert: read(certificate),
      key: read(key),
    });
    await assertServed(certified);
    await using current = await connect();
    assert.equal(await current.logIn(tokens.valid), 0);
    await assertServed(current);
    await using legacy = await connect();
    await legacy.request(SASL_HANDSHAKE, 0, { mechanism: "PLAIN" });
    legacy.sendMessage(UTF8.encode(`u\0u\0${tokens.valid}`));
    assert.equal((await legacy.receiveMessage()).length, 0);
    await assertServed(legacy);

    revokeTokens(tokensFile, "root");
    renewCertificates({ directory });
    await untilLogged(lines, /reloaded the tokens/);
    await untilLogged(lines, /reloaded the certificates.*server\.pem/);
    await using renewed = await connect();
    assert.equal(
      (renewed.socket as TLSSocket).getPeerCertificate().fingerprint256,
      new X509Certificate(read("server.pem")).fingerprint256,
    );
    await assert.rejects(assertServed(current), CLOSED);
    await assertServed(certified);
    assert.ok(!lines.some((line) => line.includes(tokens.valid)));
  }));

Deno.test("a Kafka client without valid credentials is disconnected", (t) =>
  withSecureAgent(async ({ tokens, connect }) => {
    const authenticate = async (client: KafkaClient, text: string) =>
      (await client.request(SASL_AUTHENTICATE, 1, {
        authBytes: UTF8.encode(text),
      })).errorCode;
    const handshake = async (
      client: KafkaClient,
      mechanism: string,
      version = 1,
    ) =>
      (await client.request(SASL_HANDSHAKE, version, { mechanism })).errorCode;
    const rows: Record<string, (client: KafkaClient) => Promise<unknown>> = {
      "no login": (client) => client.request(API_VERSIONS, 3, {}),
      "a handshake only": (client) => handshake(client, "PLAIN"),
      "an unknown token": async (client) =>
        assert.equal(await client.logIn("wrong"), 58),
      "an expired token": async (client) =>
        assert.equal(await client.logIn(tokens.expired), 58),
      "another mechanism": async (client) =>
        assert.equal(await handshake(client, "GSSAPI"), 33),
      "no handshake": async (client) =>
        assert.equal(await authenticate(client, `\0u\0${tokens.valid}`), 34),
      "another authorization ID": async (client) => {
        await handshake(client, "PLAIN");
        assert.equal(
          await authenticate(client, `admin\0u\0${tokens.valid}`),
          58,
        );
      },
      "an unknown token after handshake version 0": async (client) => {
        await handshake(client, "PLAIN", 0);
        client.sendMessage(UTF8.encode("\0u\0wrong"));
      },
      "more than 64 KiB before the login": (client) => {
        client.socket.write(Uint8Array.of(0, 1, 0, 1));
        return client.closed;
      },
    };
    for (const [name, prepare] of Object.entries(rows)) {
      await t.step(name, async () => {
        await using client = await connect();
        await prepare(client);
        await assert.rejects(assertServed(client), CLOSED);
      });
    }
  }));
