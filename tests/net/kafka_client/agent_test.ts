/** Tests the Kafka client with TLS and SASL against an agent. */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { createPrivateKey, pbkdf2Sync } from "node:crypto";
import { ALTER_USER_SCRAM_CREDENTIALS } from "../../../net/protocol/kafka/messages/admin.ts";
import { CREATE_TOPICS } from "../../../net/protocol/kafka/messages/topics.ts";
import {
  agentOptions,
  tlsSecurity,
  withAgent,
} from "../../support/agent_in_process.ts";
import { KAFKA_LOOPBACK, KafkaClient } from "../../support/kafka_client.ts";
import { makeTestCertificates } from "../../support/test_certificates.ts";
import { assertFails, connect, login, loopback } from "./fake_broker.ts";

const USER = "zoë=,";

Deno.test("connectKafka() connects to an agent", async (t) => {
  const { directory, root, remove } = makeTestCertificates();
  const options = {
    ...agentOptions(directory, tlsSecurity(directory)),
    kafkaAddress: KAFKA_LOOPBACK,
  };
  await withAgent(options, async ({ agent }) => {
    const port = agent.kafkaPort!;
    await using admin = await KafkaClient.connect(port, { tls: root });
    const topics = [{ name: "orders", numPartitions: 2 }];
    await admin.request(CREATE_TOPICS, 7, { topics, timeoutMs: 30_000 });
    const trust = `ssl.ca.location=${directory}/ca.pem\n`;

    await t.step("with PEM files", async () => {
      await using client = await connect(
        port,
        `${trust}security.protocol=ssl
        ssl.certificate.location=${directory}/root-client.pem
        ssl.key.location=${directory}/root-client-key.pem`,
      );
      const metadata = await client.fetchMetadata();
      const [[id, address]] = metadata.brokers;
      assert.deepEqual(address, loopback(port));
      assert.deepEqual(metadata.topics.get("orders")?.leaderIds, [id, id]);
    });

    await t.step("with inline PEM and an encrypted key", async () => {
      const key = createPrivateKey(root.key).export({
        format: "pem",
        type: "pkcs8",
        cipher: "aes-256-cbc",
        passphrase: "s3cret",
      }) as string;
      const properties = `security.protocol=SSL
        ssl.truststore.certificates=${root.ca.replaceAll("\n", "\\n")}
        ssl.keystore.certificate.chain=${root.cert.replaceAll("\n", " ")}
        ssl.keystore.key=${key.trim().replaceAll("\n", " \\\n")}
        ssl.key.password=s3cret`;
      await using client = await connect(port, properties);
      assert.ok((await client.fetchMetadata()).topics.has("orders"));
      await assertFails(
        connect(port, `${properties}x`),
        "invalid_argument",
        /password is wrong/,
      );
    });

    for (const bits of [256, 512]) {
      await t.step(`with SCRAM-SHA-${bits}`, async () => {
        const salt = Buffer.from("0123456789abcdef");
        const saltedPassword = pbkdf2Sync(
          "s3cret",
          salt,
          4096,
          bits / 8,
          `sha${bits}`,
        );
        const { results } = await admin.request(
          ALTER_USER_SCRAM_CREDENTIALS,
          0,
          {
            upsertions: [{
              name: USER,
              mechanism: bits / 256,
              iterations: 4096,
              salt,
              saltedPassword,
            }],
          },
        );
        assert.equal(results[0].errorCode, 0);
        const as = (password: string) =>
          trust + login("SASL_SSL", `SCRAM-SHA-${bits}`, USER, password);
        await using client = await connect(port, as("s3cret"));
        assert.equal((await client.fetchMetadata()).brokers.size, 1);
        await assertFails(
          connect(port, as("s3cret2")),
          "unauthenticated",
          /password is wrong/,
        );
      });
    }

    await t.step("and explains a wrong protocol or CA", async () => {
      await assertFails(
        connect(port),
        "invalid_argument",
        /security.protocol=SSL/,
      );
      await assertFails(
        connect(port, "security.protocol=SSL"),
        "unauthenticated",
        /not signed.*ssl.truststore.location/,
      );
      await assertFails(
        connect(port, `${trust}security.protocol=SSL`),
        "invalid_argument",
        /security.protocol=SASL_SSL/,
      );
    });
  }).finally(remove);
});
