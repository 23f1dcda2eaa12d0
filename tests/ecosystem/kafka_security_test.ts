/** Tests the client of `proglog copy` against the secured listeners of Apache Kafka. */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { pbkdf2Sync } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import {
  ALTER_USER_SCRAM_CREDENTIALS,
  DESCRIBE_USER_SCRAM_CREDENTIALS,
} from "../../net/protocol/kafka/messages/admin.ts";
import { until } from "../e2e/support/process.ts";
import { startKafkaBroker } from "../interop/jvm/kafka_broker.ts";
import { kafkaJars } from "../interop/jvm/maven.ts";
import {
  assertFails,
  connect,
  login,
} from "../net/kafka_client/fake_broker.ts";
import { freePort } from "../support/free_port.ts";
import { KafkaClient } from "../support/kafka_client.ts";
import { testWith } from "../support/requirements.ts";

const SESSION_MS = 4_000;
const MODULES = "org.apache.kafka.common.security";

/** Creates a CA, key stores that it has signed, and trust stores, as Kafka's manual does. */
const CREATE_STORES = `
  key() { keytool -J-XX:TieredStopAtLevel=1 -noprompt -storepass s3cret-store "$@"; }
  key -genkeypair -keystore ca.p12 -alias ca -dname CN=ca -keyalg RSA -ext bc:c
  key -exportcert -keystore ca.p12 -alias ca -rfc -file ca.pem
  trust() { key -importcert -keystore $1 -storetype $2 -alias ca -file ca.pem; }
  issue() {
    trust $1 $2
    store="-keystore $1 -alias own -keypass $4"
    key -genkeypair $store -dname CN=$1 -keyalg $3
    key -certreq $store -file request
    key -gencert -keystore ca.p12 -alias ca -ext san=ip:127.0.0.1 -infile request -outfile reply
    key -importcert $store -file reply
  }
  trust trust.jks JKS
  trust trust.p12 PKCS12
  issue rsa.p12 PKCS12 RSA s3cret-store
  issue ec.p12 PKCS12 EC s3cret-store
  issue rsa.jks JKS RSA s3cret-key
  issue ec.jks JKS EC s3cret-key`;

testWith(kafkaJars(), "connectKafka() connects to Apache Kafka", async (t) => {
  await using stack = new AsyncDisposableStack();
  const cwd = stack.adopt(
    Deno.makeTempDirSync(),
    (path) => Deno.remove(path, { recursive: true }),
  );
  const made = await new Deno.Command("sh", {
    args: ["-ec", CREATE_STORES],
    cwd,
  }).output();
  assert.ok(made.success, Buffer.concat([made.stdout, made.stderr]).toString());
  const ports: Record<string, number> = {};
  for (
    const name of [
      "PLAINTEXT",
      "SSL",
      "SASL_SSL",
      "SASL_PLAINTEXT",
      "CONTROLLER",
    ]
  ) {
    ports[name] = await freePort();
  }
  const plain =
    `${MODULES}.plain.PlainLoginModule required user_alice="s3cret";`;
  const scram = `${MODULES}.scram.ScramLoginModule required;`;
  stack.use(
    await startKafkaBroker({
      port: ports.PLAINTEXT,
      settings: {
        "listeners": Object.entries(ports).map(([name, port]) =>
          `${name}://127.0.0.1:${port}`
        ).join(),
        "listener.security.protocol.map":
          "CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_SSL:SASL_SSL,SASL_PLAINTEXT:SASL_PLAINTEXT",
        "controller.quorum.voters": `1@127.0.0.1:${ports.CONTROLLER}`,
        "ssl.keystore.location": `${cwd}/rsa.p12`,
        "ssl.keystore.password": "s3cret-store",
        "ssl.truststore.location": `${cwd}/trust.jks`,
        "ssl.client.auth": "required",
        "connections.max.reauth.ms": SESSION_MS,
        "sasl.enabled.mechanisms": "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512",
        ...Object.fromEntries(["sasl_ssl", "sasl_plaintext"].flatMap((name) => [
          [`listener.name.${name}.plain.sasl.jaas.config`, plain],
          [`listener.name.${name}.scram-sha-256.sasl.jaas.config`, scram],
          [`listener.name.${name}.scram-sha-512.sasl.jaas.config`, scram],
        ])),
      },
    }),
  );
  await createScramUser(ports.PLAINTEXT);
  const store = (kind: string, file: string) =>
    `ssl.${kind}.location=${cwd}/${file}\nssl.${kind}.password=s3cret-store\n`;
  const trust = store("truststore", "trust.p12");
  const assertConnects = async (port: number, properties: string) => {
    await using client = await connect(port, properties);
    const { brokers } = await client.fetchMetadata();
    assert.equal(brokers.get(1)?.port, port);
  };

  for (const file of ["rsa.p12", "ec.p12", "rsa.jks", "ec.jks"]) {
    await t.step(`with the key store ${file}`, async () => {
      const isJks = file.endsWith("jks");
      const properties = "security.protocol=SSL\n" + store("keystore", file) +
        store("truststore", `trust.${file.slice(-3)}`) +
        (isJks ? "ssl.key.password=s3cret-key\n" : "");
      await assertConnects(ports.SSL, properties);
      const wrong = `${properties}ssl.${
        isJks ? "key" : "keystore"
      }.password=s3cret`;
      await assertFails(
        connect(ports.SSL, wrong),
        "invalid_argument",
        /ssl.keystore.location: a password is wrong/,
      );
    });
  }
  for (const protocol of ["SASL_SSL", "SASL_PLAINTEXT"]) {
    for (const mechanism of ["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"]) {
      await t.step(`with ${protocol} and ${mechanism}`, async () => {
        const as = (password: string) =>
          trust + login(protocol, mechanism, "alice", password);
        await assertConnects(ports[protocol], as("s3cret"));
        await assertFails(
          connect(ports[protocol], as("s3cret2")),
          "unauthenticated",
          /password is wrong/,
        );
      });
    }
  }
  await t.step("and outlasts its session", async () => {
    await using client = await connect(
      ports.SASL_SSL,
      trust + login("SASL_SSL", "SCRAM-SHA-512", "alice", "s3cret"),
    );
    await sleep(SESSION_MS + 500);
    assert.equal((await client.fetchMetadata()).brokers.size, 1);
  });
  const ssl = `${trust}security.protocol=SSL`;
  for (
    const [mistake, listener, properties, code, message] of [
      [
        "TLS on a plaintext port",
        "PLAINTEXT",
        ssl,
        "invalid_argument",
        /protocol=PLAINTEXT/,
      ],
      [
        "plaintext on a TLS port",
        "SSL",
        "",
        "invalid_argument",
        /protocol=SSL/,
      ],
      [
        "a missing login",
        "SASL_PLAINTEXT",
        "",
        "invalid_argument",
        /protocol=SASL_PLAINTEXT/,
      ],
      [
        "a missing login with TLS",
        "SASL_SSL",
        ssl,
        "invalid_argument",
        /protocol=SASL_SSL/,
      ],
      [
        "an unexpected login",
        "PLAINTEXT",
        login("SASL_PLAINTEXT", "PLAIN", "alice", "s3cret"),
        "unauthenticated",
        /expects no login/,
      ],
      [
        "a missing certificate",
        "SSL",
        ssl,
        "unauthenticated",
        /ssl.keystore.location/,
      ],
      [
        "a missing CA",
        "SSL",
        "security.protocol=SSL",
        "unauthenticated",
        /ssl.truststore.location/,
      ],
    ] as const
  ) {
    await t.step(
      `and explains ${mistake}`,
      () => assertFails(connect(ports[listener], properties), code, message),
    );
  }
});

/** Creates the user alice for both mechanisms, and waits until the broker has it. */
async function createScramUser(port: number): Promise<void> {
  await using admin = await KafkaClient.connect(port);
  const salt = Buffer.from("0123456789abcdef");
  for (const bits of [256, 512]) {
    const saltedPassword = pbkdf2Sync(
      "s3cret",
      salt,
      4096,
      bits / 8,
      `sha${bits}`,
    );
    const { results } = await admin.request(ALTER_USER_SCRAM_CREDENTIALS, 0, {
      upsertions: [{
        name: "alice",
        mechanism: bits / 256,
        iterations: 4096,
        salt,
        saltedPassword,
      }],
    });
    assert.equal(results[0].errorCode, 0);
  }
  await until("the broker has the credentials", async () => {
    const { results } = await admin.request(
      DESCRIBE_USER_SCRAM_CREDENTIALS,
      0,
      {},
    );
    return results[0]?.credentials.length === 2;
  }, 60_000);
}
