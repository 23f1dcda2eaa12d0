/** Tests the Kafka client with certificates and stores that OpenSSL has written. */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import type { TLSSocket } from "node:tls";
import { isProglogError } from "../../core/errors.ts";
import { readConfig } from "../../net/kafka_client/config.ts";
import { fc } from "../support/property.ts";
import { succeeds, testWith } from "../support/requirements.ts";
import {
  assertFails,
  connect,
  login,
  startFakeBroker,
} from "../net/kafka_client/fake_broker.ts";

const OPENSSL = {
  name: "openssl",
  isMet: succeeds("openssl", ["version"]),
  remedy: "apt-get install openssl",
};

/** Without extensions, `openssl x509 -req` writes version 1 before OpenSSL 3.2. */
const CREATE_FILES = `
  key="-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes"
  root() { openssl req -x509 $key -keyout $1.key -out $1.pem -subj /CN=ca; }
  issue() {
    echo "$3" > extensions
    openssl req $key -keyout $1.key -subj /CN=$1 |
      openssl x509 -req -CA $2.pem -CAkey $2.key \${3:+-extfile extensions} -out $1.pem
  }
  san=subjectAltName=IP:127.0.0.1
  root ca
  root impostor
  issue middle ca basicConstraints=CA:TRUE
  issue leaf middle $san
  issue misnamed ca subjectAltName=DNS:other.example
  issue old ca
  issue forged impostor
  issue forged-leaf forged $san
  openssl req -x509 $key -keyout self.key -out self.pem -subj /CN=self -addext $san
  cat middle.pem >> leaf.pem
  cat forged.pem >> forged-leaf.pem
  cat self.pem ca.pem > bundle.pem
  openssl pkcs8 -topk8 -v1 PBE-SHA1-3DES -in leaf.key -out pbe.key -passout pass:s3cret
  openssl ec -aes128 -in leaf.key -out traditional.key -passout pass:s3cret
  openssl pkcs12 -export -in leaf.pem -inkey leaf.key -out leaf.p12 -passout pass:s3cret`;

testWith(OPENSSL, "connectKafka() uses TLS", async (t) => {
  using stack = new DisposableStack();
  const cwd = stack.adopt(
    Deno.makeTempDirSync(),
    (path) => Deno.removeSync(path, { recursive: true }),
  );
  const made = await new Deno.Command("sh", {
    args: ["-ec", CREATE_FILES],
    cwd,
  }).output();
  assert.ok(made.success, Buffer.from(made.stderr).toString());
  const read = (file: string) => Deno.readTextFileSync(`${cwd}/${file}`);
  const start = (name: string, options = {}) =>
    startFakeBroker({
      cert: read(`${name}.pem`),
      key: read(`${name}.key`),
      ...options,
    });
  const base = `${
    login("SASL_SSL", "PLAIN", "u", "s3cret")
  }ssl.ca.location=${cwd}/bundle.pem\n`;
  const anyHost = "ssl.endpoint.identification.algorithm=\n";

  for (
    const [name, properties] of [
      ["leaf", ""],
      ["self", ""],
      ["misnamed", anyHost],
      ["old", "enable.ssl.certificate.verification=false"],
    ]
  ) {
    await t.step(`and accepts the certificate ${name}`, async () => {
      await using broker = await start(name);
      await using _ = await connect(broker.port, base + properties);
      assert.equal(broker.count("SaslAuthenticate"), 1);
    });
  }
  for (
    const [name, properties, message] of [
      ["misnamed", "", /does not name 127.0.0.1.*identification.algorithm/],
      ["impostor", anyHost, /not signed/],
      ["forged", anyHost, /not signed|not X.509 version 3/],
      ["forged-leaf", "", /not signed/],
      ["old", "", /not X.509 version 3|does not name/],
    ] as const
  ) {
    await t.step(
      `and sends no password to the certificate ${name}`,
      async () => {
        await using broker = await start(name);
        await assertFails(
          connect(broker.port, base + properties),
          "unauthenticated",
          message,
        );
        assert.equal(broker.count("SaslAuthenticate"), 0);
      },
    );
  }
  const withKey = (file: string) =>
    `${base}ssl.certificate.location=${cwd}/leaf.pem\nssl.key.location=${cwd}/${file}\nssl.key.password=s3cret`;
  const withStore = (file: string) =>
    `${base}ssl.keystore.location=${cwd}/${file}\nssl.keystore.password=s3cret`;
  await t.step("and presents a chain with an encrypted key", async () => {
    const options = {
      ca: read("ca.pem"),
      requestCert: true,
      rejectUnauthorized: true,
    };
    await using broker = await start("leaf", options);
    broker.handlers.SaslAuthenticate = (_, socket) => {
      assert.equal(
        (socket as TLSSocket).getPeerCertificate().subject.CN,
        "leaf",
      );
      return {};
    };
    for (
      const properties of [
        withKey("pbe.key"),
        withKey("traditional.key"),
        withStore("leaf.p12"),
      ]
    ) {
      await (await connect(broker.port, properties)).close();
    }
    assert.equal(broker.count("SaslAuthenticate"), 3);
    await assertFails(
      connect(broker.port, withKey("ca.key")),
      "invalid_argument",
      /no client certificate matches/,
    );
  });
  await t.step("and rejects a damaged store", async () => {
    const propertiesFile = `${cwd}/client.properties`;
    Deno.writeTextFileSync(
      propertiesFile,
      `bootstrap.servers=a:1\n${withStore("damaged")}`,
    );
    const pkcs12 = Deno.readFileSync(`${cwd}/leaf.p12`);
    const prefixes = fc.oneof(
      fc.constant(Buffer.from("feedfeed00000002", "hex")),
      fc.nat(pkcs12.length - 100).map((length) => pkcs12.subarray(0, length)),
    );
    await fc.assert(
      fc.property(
        prefixes,
        fc.uint8Array({ maxLength: 50 }),
        (prefix, suffix) => {
          Deno.writeFileSync(`${cwd}/damaged`, Buffer.concat([prefix, suffix]));
          assert.throws(
            () => readConfig({ addrs: [], propertiesFile, timeoutMs: 1 }),
            (error) => isProglogError(error, "invalid_argument"),
          );
        },
      ),
    );
  });
});
