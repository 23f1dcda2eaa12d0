/** Tests logins with passwords on an agent with TLS, with an independent SCRAM client. */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { createHash, createHmac, pbkdf2Sync } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import { initSecurityFiles } from "../../../../net/auth/pki.ts";
import * as admin from "../../../../net/protocol/kafka/messages/admin.ts";
import { DESCRIBE_CLUSTER } from "../../../../net/protocol/kafka/messages/cluster.ts";
import {
  SASL_AUTHENTICATE,
  SASL_HANDSHAKE,
} from "../../../../net/protocol/kafka/messages/connection.ts";
import {
  agentOptions,
  tlsSecurity,
  withAgent,
} from "../../../support/agent_in_process.ts";
import {
  ConnectionClosedError,
  KAFKA_LOOPBACK,
  KafkaClient,
} from "../../../support/kafka_client.ts";

const PASSWORD = "p,=ä\u00a0\u2168";
const ODD_NAME = "Zoë=2C,x";
const WRONG =
  /58 Cannot log in as "\w+": the user name or the SCRAM-SHA-256 password is wrong/;

async function send(
  client: KafkaClient,
  text: string,
  version = 1,
): Promise<string> {
  if (version === 0) {
    client.sendMessage(Buffer.from(text));
    return Buffer.from(await client.receiveMessage()).toString();
  }
  const { errorCode, errorMessage, authBytes } = await client.request(
    SASL_AUTHENTICATE,
    2,
    { authBytes: Buffer.from(text) },
  );
  if (errorCode !== 0) throw new Error(`${errorCode} ${errorMessage}`);
  return Buffer.from(authBytes).toString();
}

/** Logs in with SCRAM. `getNonce` runs between the two messages. */
async function logIn(
  client: KafkaClient,
  {
    user = "alice",
    password = PASSWORD,
    bits = 256,
    version = 1,
    getNonce = (nonce: string): unknown => nonce,
  } = {},
): Promise<void> {
  const hash = `sha${bits}`;
  const sign = (key: Uint8Array, text: string) =>
    createHmac(hash, key).update(text).digest();
  const { errorCode } = await client.request(SASL_HANDSHAKE, version, {
    mechanism: `SCRAM-SHA-${bits}`,
  });
  if (errorCode !== 0) throw new Error(`handshake ${errorCode}`);
  const first = `n=${user.replaceAll("=", "=3D").replaceAll(",", "=2C")},r=own`;
  const challenge = await send(client, `n,,${first}`, version);
  const [nonce, salt, iterations] = challenge.split(",").map((field) =>
    field.slice(2)
  );
  const salted = pbkdf2Sync(
    password,
    Buffer.from(salt, "base64"),
    Number(iterations),
    bits / 8,
    hash,
  );
  const final = `c=biws,r=${await getNonce(nonce)}`;
  const signed = [first, challenge, final].join();
  const key = sign(salted, "Client Key");
  const proof = sign(createHash(hash).update(key).digest(), signed).map((
    byte,
    n,
  ) => byte ^ key[n]);
  assert.equal(
    await send(
      client,
      `${final},p=${Buffer.from(proof).toString("base64")}`,
      version,
    ),
    `v=${sign(sign(salted, "Server Key"), signed).toString("base64")}`,
  );
}

async function setPassword(
  root: KafkaClient,
  name: string,
  { password = PASSWORD, sizes = [256, 512] } = {},
): Promise<void> {
  const salt = Buffer.from(crypto.randomUUID());
  const upsertions = sizes.map((bits) => ({
    name,
    mechanism: bits / 256,
    iterations: 4096,
    salt,
    saltedPassword: pbkdf2Sync(password, salt, 4096, bits / 8, `sha${bits}`),
  }));
  const { results } = await root.request(
    admin.ALTER_USER_SCRAM_CREDENTIALS,
    0,
    { upsertions },
  );
  assert.equal(results[0].errorCode, 0, results[0].errorMessage);
}

async function assertServed(client: KafkaClient): Promise<void> {
  assert.equal((await client.request(DESCRIBE_CLUSTER, 0, {})).errorCode, 0);
}

function assertClosed(client: KafkaClient): Promise<void> {
  return assert.rejects(assertServed(client), ConnectionClosedError);
}

interface Fixture {
  readonly root: KafkaClient;
  readonly client: KafkaClient;
  readAudit(): string;
  readMetrics(): Promise<string>;
}

/** Defines a test whose steps share an agent, and have their own connections. */
function testSteps(
  name: string,
  overrides: object,
  steps: Record<string, (fixture: Fixture) => Promise<void>>,
): void {
  Deno.test(name, async (t) => {
    using stack = new DisposableStack();
    const directory = stack.adopt(
      Deno.makeTempDirSync({ prefix: "proglog_sasl_" }),
      (path) => Deno.removeSync(path, { recursive: true }),
    );
    initSecurityFiles({ directory });
    const read = (file: string) =>
      Deno.readTextFileSync(`${directory}/${file}`);
    const [ca, cert, key] = ["ca.pem", "root-client.pem", "root-client-key.pem"]
      .map(read);
    await withAgent({
      ...agentOptions(directory, tlsSecurity(directory)),
      kafkaAddress: KAFKA_LOOPBACK,
      httpAddress: { ...KAFKA_LOOPBACK, ifPortInUse: "fail" },
      auditFile: `${directory}/audit`,
      ...overrides,
    }, async ({ agent }) => {
      const readMetrics = async () =>
        (await fetch(`http://127.0.0.1:${agent.httpPort}/metrics`)).text();
      for (const [step, run] of Object.entries(steps)) {
        await t.step(step, async () => {
          await using root = await KafkaClient.connect(agent.kafkaPort, {
            tls: { ca, cert, key },
          });
          await setPassword(root, "alice");
          await using client = await KafkaClient.connect(agent.kafkaPort, {
            tls: { ca },
          });
          await run({
            root,
            client,
            readMetrics,
            readAudit: () => read("audit"),
          });
        });
      }
    });
  });
}

testSteps(
  "a Kafka client logs in with a password",
  {},
  {
    async "a wrong password is audited and counted"(
      { client, readAudit, readMetrics },
    ) {
      await assert.rejects(logIn(client, { password: "guess" }), WRONG);
      await assertClosed(client);
      assert.match(readAudit(), /denied.*SaslAuthenticate.*alice/);
      assert.doesNotMatch(readAudit(), /salt|storedKey|serverKey/);
      assert.match(
        await readMetrics(),
        /^proglog_kafka_failed_logins_total 1$/m,
      );
    },
    "an unknown user gets the same error": ({ client }) =>
      assert.rejects(logIn(client, { user: "mallory" }), WRONG),
    ...Object.fromEntries([256, 512].flatMap((bits) =>
      [0, 1].map((version) => [
        `SHA-${bits} with handshake version ${version} and an escaped name`,
        async ({ root, client }: Fixture) => {
          await setPassword(root, ODD_NAME);
          await logIn(client, { user: ODD_NAME, bits, version });
          await assertServed(client);
        },
      ])
    )),
    "a wrong password closes a connection of version 0": ({ client }) =>
      assert.rejects(
        logIn(client, { password: "guess", version: 0 }),
        ConnectionClosedError,
      ),
    "an empty name gets an error": ({ client }) =>
      assert.rejects(logIn(client, { user: "" }), /58 Invalid SCRAM/),
    "the repeated nonce of old librdkafka is accepted": ({ client }) =>
      logIn(client, { getNonce: (nonce) => `own${nonce}` }),
    "a proof needs the server's nonce": ({ client }) =>
      assert.rejects(
        logIn(client, { getNonce: () => "own" }),
        /nonce does not match/,
      ),
    "half an exchange gives no access": ({ client }) =>
      assert.rejects(
        logIn(client, { getNonce: () => assertServed(client) }),
        ConnectionClosedError,
      ),
    ...Object.fromEntries([["changes", "new"], ["is set again", PASSWORD]].map((
      [event, password],
    ) => [
      `a password that ${event} during the exchange closes the connection without an error code`,
      async ({ root, client }: Fixture) => {
        await logIn(client, {
          getNonce: (nonce) =>
            setPassword(root, "alice", { password }).then(() => nonce),
        });
        await assertClosed(client);
      },
    ])),
    "the user must match a client certificate": ({ root }) =>
      assert.rejects(logIn(root), /certificate belongs to the user "root"/),
    async "PLAIN accepts the password of either mechanism"({ root, client }) {
      await setPassword(root, "user", { password: "other", sizes: [256] });
      await setPassword(root, "user", { sizes: [512] });
      for (const password of ["other", PASSWORD]) {
        assert.equal(await client.logIn(password), 0);
      }
      await assertServed(client);
      assert.equal(await client.logIn("guess"), 58);
      await assertClosed(client);
    },
    async "re-authentication keeps the subject"({ root, client }) {
      await setPassword(root, "bob");
      await logIn(client);
      await logIn(client);
      await assertServed(client);
      await assert.rejects(logIn(client, { user: "bob" }), /58 .*first login/);
      await assertClosed(client);
    },
    async "re-authentication keeps the mechanism"({ client }) {
      await logIn(client);
      await assert.rejects(logIn(client, { bits: 512 }), /handshake 33/);
    },
    async "a new password ends the connection"({ root, client }) {
      await logIn(client);
      await setPassword(root, "alice", { password: "new" });
      await assertClosed(client);
    },
    async "a new quota throttles the open connection"({ root, client }) {
      await logIn(client);
      const alter = async (caller: KafkaClient, entityName: string) =>
        (await caller.request(admin.ALTER_CLIENT_QUOTAS, 1, {
          entries: [{
            entity: [{ entityType: "user", entityName }],
            changes: [{ key: "request_rate", value: 1 }],
          }],
        })).entries[0].errorCode;
      assert.equal(await alter(client, "alice"), 31);
      assert.equal(await alter(root, "*"), 42);
      assert.equal(await alter(root, "alice"), 0);
      const responses = await Promise.all(
        [0, 1].map(() => client.request(DESCRIBE_CLUSTER, 0, {})),
      );
      assert.ok(responses[1].throttleTimeMs > 0);
    },
  },
);

testSteps(
  "a SASL session has a lifetime",
  { kafkaSessionLifetimeMs: 20 },
  {
    async "after it, only re-authentication is served"({ client }) {
      await logIn(client);
      await sleep(30);
      await logIn(client);
      await sleep(30);
      await assertClosed(client);
    },
  },
);
