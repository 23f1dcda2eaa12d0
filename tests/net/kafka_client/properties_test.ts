/** Tests the syntax and the keys of client properties files. */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { isProglogError } from "../../../core/errors.ts";
import { readConfig } from "../../../net/kafka_client/config.ts";
import { parseProperties } from "../../../net/kafka_client/properties.ts";
import { fc } from "../../support/property.ts";
import { login } from "./fake_broker.ts";

const SERVERS = "bootstrap.servers=a:1\n";
const JAVA = SERVERS + login("SASL_PLAINTEXT", "PLAIN", "zoë", "s3cret");

function read(content: string | Uint8Array) {
  const propertiesFile = Deno.makeTempFileSync();
  try {
    Deno.writeFileSync(propertiesFile, Buffer.from(content as string));
    return readConfig({ addrs: [], propertiesFile, timeoutMs: 1 });
  } finally {
    Deno.removeSync(propertiesFile);
  }
}

Deno.test("parseProperties() reads Java's syntax", () => {
  const text = String.raw`
    # a comment does not continue \
    a=1
    ! b=0
    b : 2
    c 3 = 4
    d=x, \
      #y
    e=\u00e4\t\:\\
    f
    a==5`;
  assert.deepEqual(Object.fromEntries(parseProperties(text)), {
    a: "=5",
    b: "2",
    c: "3 = 4",
    d: "x, #y",
    e: "ä\t:\\",
    f: "",
  });
});

Deno.test("readConfig() reads a file however it was saved", () => {
  for (
    const content of [
      JAVA,
      `\ufeff${JAVA}`,
      JAVA.replaceAll("\n", " \t\r\n"),
      JAVA.replaceAll("\n", "\r"),
      JAVA.replaceAll('"', "'"),
      `${JAVA}group.id=\${env:GROUP}\nssl.truststore.location=/missing`,
      `${SERVERS}security.protocol=sasl_plaintext\nsasl.mechanisms=PLAIN\nsasl.username=zoë\nsasl.password=s3cret`,
    ]
  ) {
    assert.deepEqual(read(content).login, {
      mechanism: "PLAIN",
      user: "zoë",
      password: "s3cret",
    });
  }
});

Deno.test("readConfig() rejects a file that is not UTF-8", () => {
  for (const encoding of ["latin1", "utf16le"] as const) {
    assert.throws(
      () => read(Buffer.from(JAVA, encoding)),
      (error) =>
        isProglogError(error, "invalid_argument") && "line" in error.details,
    );
  }
});

Deno.test("readConfig() applies each client's escapes to a password", () => {
  const java = login(
    "SASL_PLAINTEXT",
    "PLAIN",
    "password=x",
    String.raw`a\\"b\\\\c; '`,
  );
  assert.equal(read(SERVERS + java).login?.password, String.raw`a"b\c; '`);
  const symbols = "a,b^`<'@%*$ +=;";
  const plain = login("SASL_PLAINTEXT", "PLAIN", "u", symbols);
  assert.equal(read(SERVERS + plain).login?.password, symbols);
  const librdkafka =
    `${JAVA}sasl.jaas.config=\nsasl.username=u\nsasl.password=a\\tb#`;
  assert.equal(read(librdkafka).login?.password, "a\\tb#");
});

Deno.test("readConfig() reads bootstrap.servers", () => {
  assert.deepEqual(read("bootstrap.servers=SSL://a:1 , [::1]:2,").addrs, [
    { host: "a", port: 1 },
    { host: "::1", port: 2 },
  ]);
});

Deno.test("readConfig() names the key that is wrong, and no secret", () => {
  const ssl = "security.protocol=SSL\n";
  for (
    const [line, message] of [
      ["bootstrap.servers=", /URL has no host/],
      ["bootstrap.servers=s3cret", /list of HOST:PORT/],
      [
        "security.protocol=SSL\\\nsasl.password=s3cret",
        /security.protocol must be/,
      ],
      ["sasl.mechanism=", /Kerberos/],
      ["sasl.mechanism=AWS_MSK_IAM", /AWS_MSK_IAM are not supported/],
      [
        "sasl.jaas.config=M required username=u password=“s3cret”;",
        /set password=/,
      ],
      [
        'sasl.jaas.config=M required password="${file:/s3cret:key}";',
        /sasl.jaas.config uses a config provider/,
      ],
      [
        `${ssl}ssl.ca.location=/missing`,
        /ssl.ca.location file \/missing: it does not exist/,
      ],
      [
        `${ssl}ssl.key.location=-----BEGIN s3cret`,
        /cannot read ssl.key.location/,
      ],
    ] as const
  ) {
    assert.throws(() => read(JAVA + line), (error: Error) => {
      assert.match(error.message, message);
      return !Deno.inspect(error).includes("s3cret");
    });
  }
});

Deno.test("parseProperties() reads back any escaped value", async () => {
  const values = fc.array(fc.string({ unit: "binary" }).map((it) => it.trim()));
  const escape = (char: string) =>
    `\\u${char.charCodeAt(0).toString(16).padStart(4, "0")}\\\r\n `;
  await fc.assert(fc.property(values, (values) => {
    const lines = values.map((it, n) =>
      `k${n}=${it.replace(/[^\w]/g, escape)}\n`
    );
    const properties = parseProperties(lines.join("\n"));
    assert.deepEqual([...properties.values()], values);
  }));
});

Deno.test("readConfig() accepts or rejects a damaged file, and never crashes", async () => {
  const edits = fc.array(
    fc.tuple(fc.nat(JAVA.length), fc.uint8Array({ maxLength: 3 })),
  );
  await fc.assert(fc.property(edits, (edits) => {
    const bytes = Buffer.from(`${JAVA}   `);
    for (const [at, part] of edits) bytes.set(part, at);
    try {
      assert.ok(read(bytes).addrs.length > 0);
    } catch (error) {
      assert.ok(isProglogError(error, "invalid_argument"), error as Error);
      assert.doesNotMatch(error.message, /s3cret/);
    }
  }));
});
