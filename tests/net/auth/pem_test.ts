/**
 * Tests loading certificates and keys in the formats that other programs write.
 */
import assert from "node:assert/strict";
import { parseMaterial } from "../../../certs/material.ts";
import { createPrivateKey, X509Certificate } from "node:crypto";
import { join } from "node:path";
import { readCertificateFiles } from "../../../net/auth/certificate_files.ts";
import { describeCertificates } from "../../../net/auth/certificate_report.ts";
import { createCertificate, type Issuer } from "../../../certs/x509.ts";

const NOW_MS = Date.UTC(2030, 0, 15);
const DAY_MS = 86_400_000;

function issue(
  commonName: string,
  { days, issuer }: { days: number; issuer?: Issuer },
) {
  return createCertificate({
    commonName,
    use: commonName.endsWith("CA")
      ? { kind: "ca", intermediates: 1 }
      : { kind: "leaf", server: true, client: true },
    hosts: [],
    uris: [],
    notBeforeMs: NOW_MS - 400 * DAY_MS,
    notAfterMs: NOW_MS + days * DAY_MS,
  }, issuer);
}

const root = issue("Root CA", { days: 3_000 });
const issuing = issue("Issuing CA", { days: -10, issuer: root });
const server = issue("server", { days: 90, issuer: issuing });
const [cert, key, ca] = [
  server.certificatePem,
  server.keyPem,
  root.certificatePem,
];
const chain = cert + issuing.certificatePem;

function withFiles<T>(
  files: Record<string, string | Uint8Array>,
  run: (directory: string) => T,
) {
  const directory = Deno.makeTempDirSync();
  try {
    for (const [name, content] of Object.entries(files)) {
      const path = join(directory, name);
      if (typeof content === "string") Deno.writeTextFileSync(path, content);
      else Deno.writeFileSync(path, content);
    }
    return run(directory);
  } finally {
    Deno.removeSync(directory, { recursive: true });
  }
}

/**
 * Writes the files and loads them. Without `key`, the certificate file is also
 * the key file.
 */
function loadFiles(files: {
  cert: string | Uint8Array;
  key?: string | Uint8Array;
  ca?: string;
}) {
  const all = { "cert.pem": files.cert, "ca.pem": files.ca ?? ca };
  const withKey = files.key === undefined ? all : { ...all, "key": files.key };
  return withFiles(withKey, (directory) =>
    readCertificateFiles({
      certFile: join(directory, "cert.pem"),
      keyFile: join(directory, files.key === undefined ? "cert.pem" : "key"),
      caFile: join(directory, "ca.pem"),
    }));
}

const latin1 = (text: string) =>
  Uint8Array.from(text, (char) => char.charCodeAt(0));

Deno.test("readCertificateFiles() returns the same material for every PEM variant", () => {
  const clean = loadFiles({ cert, key });
  assert.equal(clean.cert, cert);
  assert.equal(clean.key, key);
  const base64 = cert.split("\n").slice(1, -2).join("");
  const rows = {
    "key and certificate in one file": { cert: cert + key },
    "the key first": { cert: key + cert },
    "byte order marks": { cert: `\ufeff${cert}`, key: `\ufeff${key}` },
    "CRLF line endings": { cert: cert.replaceAll("\n", "\r\n"), key },
    "CR line endings": { cert: cert.replaceAll("\n", "\r"), key },
    "spaces around lines": { cert: cert.replaceAll("\n", "  \n  "), key },
    "literal \\n as line endings": { cert: cert.replaceAll("\n", "\\n"), key },
    "one long line": {
      cert: `-----BEGIN CERTIFICATE-----\n${base64}\n-----END CERTIFICATE-----`,
      key,
    },
    "comments in Latin-1": {
      cert: latin1(`Subject: CN=M\xfcller\n${cert}end\n`),
      key: latin1(`friendlyName: M\xfcller\n${key}`),
    },
    "parameters before the key": {
      cert,
      key: `-----BEGIN EC PARAMETERS-----\nBggqhkjOPQMBBw==\n` +
        `-----END EC PARAMETERS-----\n${key}`,
    },
  };
  for (const [name, files] of Object.entries(rows)) {
    assert.deepEqual(loadFiles(files), clean, name);
  }
});

Deno.test("readCertificateFiles() orders a chain from the leaf to the root", () => {
  const { certificatePem: intermediate } = issuing;
  const orders = [
    [cert, intermediate, ca],
    [intermediate, cert, ca],
    [ca, intermediate, cert],
    [intermediate, ca, cert, cert],
  ];
  for (const order of orders) {
    const material = loadFiles({ cert: order.join(""), key });
    assert.equal(material.cert, cert + intermediate + ca);
    assert.equal(new Date(material.notAfterMs).getUTCFullYear(), 2030);
  }
});

Deno.test("a chain expires when its intermediate CA does", () => {
  const material = loadFiles({ cert: chain, key });
  assert.equal(material.notAfterMs, NOW_MS + 90 * DAY_MS);
  assert.deepEqual(material.firstToExpire, {
    subject: "O=proglog, CN=Issuing CA",
    atMs: NOW_MS - 10 * DAY_MS,
  });
  withFiles({
    "server.pem": issuing.certificatePem + cert,
    "haproxy.pem": key + issue("Other CA", { days: 90 }).certificatePem + cert,
    "privkey.pem": key,
    "ca.pem": ca + issuing.certificatePem,
    "._server.pem": "Mac OS X",
  }, (directory) => {
    const descriptions = describeCertificates(directory, NOW_MS);
    assert.deepEqual(
      descriptions.map(({ file, subject, daysLeft, endsFirst }) => [
        file,
        subject,
        daysLeft,
        endsFirst,
      ]),
      [
        ["ca.pem", "O=proglog, CN=Root CA", 3_000, undefined],
        [
          "haproxy.pem",
          "O=proglog, CN=server",
          -10,
          "O=proglog, CN=Issuing CA",
        ],
        [
          "server.pem",
          "O=proglog, CN=server",
          -10,
          "O=proglog, CN=Issuing CA",
        ],
      ],
    );
  });
});

Deno.test("describeCertificates() limits a certificate by its CA in another file", () => {
  const root = issue("Root CA", { days: 5 });
  const leaf = issue("server", { days: 90, issuer: root });
  withFiles(
    { "ca.pem": root.certificatePem, "server.pem": leaf.certificatePem },
    (directory) => {
      const [, server] = describeCertificates(directory, NOW_MS);
      assert.equal(server.daysLeft, 5);
      assert.equal(server.endsFirst, "O=proglog, CN=Root CA");
    },
  );
});

Deno.test("readCertificateFiles() explains what is wrong with an unusable file", () => {
  const encrypted = createPrivateKey(key).export({
    type: "pkcs8",
    format: "pem",
    cipher: "aes-256-cbc",
    passphrase: "secret",
  });
  const der = new Uint8Array(new X509Certificate(chain + cert).raw);
  const rows: [Parameters<typeof loadFiles>[0], RegExp][] = [
    [
      { cert, key: `${encrypted}` },
      /key has .*passphrase.*`openssl pkey/,
    ],
    [{ cert: der, key }, /cert.pem .*binary.* -inform DER/],
    [{ cert: key, key: cert }, /cert.pem has no certificate, only PRIVATE KEY/],
    [{ cert, key: cert }, /key has no private key, only CERTIFICATE/],
    [{ cert: "", key }, /cert.pem is not in PEM form/],
    [
      { cert: cert.replace("MII", "MIX"), key },
      /malformed certificate \(1 of 1\)/,
    ],
    [
      { cert, key: root.keyPem },
      /key is not .*cert.pem.* O=proglog, CN=server/,
    ],
  ];
  for (const [files, message] of rows) {
    assert.throws(() => loadFiles(files), message);
  }
});

Deno.test("parseMaterial() rejects the key of a chain's CA", () => {
  const label = (path, text) => ({ path, text });
  assert.throws(
    () =>
      parseMaterial({
        cert: label("server.pem", cert + issuing.certificatePem),
        key: label("server-key.pem", issuing.keyPem),
        ca: label("ca.pem", ca),
      }),
    /server-key.pem .* a CA in server.pem.*CN=server/,
  );
});

Deno.test("parseMaterial() names a file whose last certificate is truncated", () => {
  const parse = (caText: string) =>
    parseMaterial({
      cert: { path: "server.pem", text: chain },
      key: { path: "server-key.pem", text: key },
      ca: { path: "ca.pem", text: caText },
    }).truncatedPaths;
  assert.deepEqual(parse(ca), []);
  assert.deepEqual(parse(ca + ca.slice(0, 400)), ["ca.pem"]);
});
