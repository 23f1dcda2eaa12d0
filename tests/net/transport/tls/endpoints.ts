/**
 * The credentials that the tests of TLS present: chains that OpenSSL has made and
 * accepts, and impostors. Every leaf claims to be localhost.
 */
import { Buffer } from "node:buffer";
import * as crypto from "node:crypto";
import { readdirSync, readFileSync } from "node:fs";
import type { Credentials } from "./raw_tls.ts";

/** A row of the table of endpoints. */
export interface Endpoint extends Credentials {
  readonly name: string;
  /** The reason for which it is rejected, or undefined if it is trusted. */
  readonly reason?: RegExp;
  /** The CA to trust, as PEM. Defaults to `TEST_CAS`. */
  readonly ca?: string;
  /** Whether Deno accepts it on its own, so that only configured CAs reject it. */
  readonly isAcceptedByRuntime?: boolean;
  /** Whether the row concerns only servers. */
  readonly isForServers?: boolean;
}

const DAY_MS = 86_400_000;
const NOT_SIGNED = /not signed by the given CA/;
const NOT_PROVED = /has not proved/;
const NOT_VERSION_3 = /cannot be checked: it is not X.509 version 3/;

const hex = (text: string) => Buffer.from(text, "hex");
const read = (name: string) =>
  readFileSync(new URL(name, import.meta.url), "utf8");
const newKey = () =>
  crypto.generateKeyPairSync("ec", { namedCurve: "P-256" }).privateKey;

/** Encodes a DER value. `extraBytes` makes its length longer than DER allows. */
function der(tag: number, parts: Uint8Array[], extraBytes = 0): Buffer {
  const content = Buffer.concat(parts);
  const size = content.length;
  const digits = size < 256 ? [size] : [size >> 8, size & 0xff];
  const long = [...new Array(extraBytes).fill(0), ...digits];
  const isShort = size < 128 && extraBytes === 0;
  const length = isShort ? [size] : [0x80 + long.length, ...long];
  return Buffer.concat([Buffer.of(tag, ...length), content]);
}

const sequence = (...parts: Uint8Array[]) => der(0x30, parts);
const extension = (id: string, value: Uint8Array) =>
  sequence(der(6, [hex(`551d${id}`)]), der(4, [value]));
const toName = (name: string) =>
  sequence(
    der(0x31, [sequence(hex("0603550403"), der(12, [Buffer.from(name)]))]),
  );
const dnsName = (name: string) => der(0x82, [Buffer.from(name)]);

function toTime(days: number): Buffer {
  const iso = new Date(Date.now() + days * DAY_MS).toISOString();
  const digits = iso.replace(/\D/g, "").slice(2, 14);
  return der(0x17, [Buffer.from(`${digits}Z`)]);
}

const ECDSA_SHA256 = sequence(hex("06082a8648ce3d040302"));
const VERSION_3 = hex("a003020102");
const LOCALHOST = extension("11", sequence(dnsName("localhost")));
const IS_CA = extension("13", sequence(hex("0101ff")));
const IS_NO_CA = extension("13", sequence());
const ONLY_CLIENTS = extension("25", sequence(hex("06082b06010505070302")));
const ONLY_SERVERS = extension("25", sequence(hex("06082b06010505070301")));
const ONLY_CRLS = extension("0f", hex("03020102"));
const ONLY_EXAMPLE = extension(
  "1e",
  sequence(der(0xa0, [sequence(dnsName("example.net"))])),
);

/** Issues a certificate. Without an issuer, it is self-signed. */
function issue(name: string, issuer, options = {}) {
  const { extensions = [LOCALHOST], days = [-1, 1], edit = (it) => it } =
    options;
  const key = newKey();
  const signer = issuer ?? { name, key };
  const tbs = sequence(...edit([
    VERSION_3,
    der(2, [Buffer.of(1), crypto.randomBytes(8)]),
    ECDSA_SHA256,
    toName(signer.name),
    sequence(...days.map((day) => toTime(day))),
    toName(name),
    crypto.createPublicKey(key).export({ format: "der", type: "spki" }),
    der(0xa3, [sequence(...extensions)]),
  ]));
  const bits = Buffer.concat([
    Buffer.of(0),
    crypto.sign("sha256", tbs, signer.key),
  ]);
  const parts = [tbs, ECDSA_SHA256, der(3, [bits])];
  return { name, key, bits, parts, der: sequence(...parts) };
}

const issueCa = (name: string, issuer?, ...extensions: Uint8Array[]) =>
  issue(name, issuer, { extensions: [IS_CA, ...extensions] });
const issueLeaf = (issuer, options?) => issue("localhost", issuer, options);
const toVersion1 = (fields: Uint8Array[]) => fields.slice(1, -1);

/** Returns the credentials of a leaf's holder. */
function holderOf(leaf, ...issuers): Credentials {
  return { chain: [leaf, ...issuers].map((it) => it.der), key: leaf.key };
}

/** Returns the credentials of someone who has only the public certificates. */
function copyOf(...chain: Uint8Array[]): Credentials {
  return { chain, key: newKey() };
}

/** Returns an issuer in an encoding that makes the runtime compare only names. */
function reencode({ parts }) {
  return { der: der(0x30, parts, 1) };
}

const ca = issueCa("ca");
const oldCa = issue("old ca", undefined, { edit: toVersion1 });
/** A server's certificate that was added to the trusted CAs. */
const pinned = issue("pinned", undefined, { extensions: [IS_NO_CA] });
const expiredCa = issue("expired", undefined, {
  extensions: [IS_CA],
  days: [-2, -1],
});
const impostor = issueCa("ca");
const leaf = issueLeaf(ca);
const [tbs, algorithm, signature] = leaf.parts;
const middle = issueCa("middle", ca);
const trustedMiddle = issueCa("issuing", issueCa("absent root"));
const forgedMiddle = issueCa("middle", impostor);
const noCa = issue("user", ca, { extensions: [IS_NO_CA] });
const signsOnlyCrls = issueCa("crl", ca, ONLY_CRLS);
const constrained = issueCa("team", ca, ONLY_EXAMPLE);
const version1 = issueLeaf(ca, { edit: toVersion1 });
const withUniqueId = issueLeaf(ca, {
  edit: (fields) => fields.toSpliced(-1, 0, hex("82020001")),
});
const withLongLength = issueLeaf(ca, {
  extensions: [extension("11", der(0x30, [dnsName("localhost")], 1))],
});

/** Endpoints that lack the key of their certificate. */
const WITHOUT_KEY: Endpoint[] = [
  { name: "the certificate", ...copyOf(leaf.der), reason: NOT_PROVED },
  ...Object.entries({
    "a long outer length": der(0x30, leaf.parts, 1),
    "a long length of the algorithm": sequence(
      tbs,
      der(0x30, [algorithm.subarray(2)], 1),
      signature,
    ),
    "a long length of the signature": sequence(
      tbs,
      algorithm,
      der(3, [leaf.bits], 1),
    ),
    "unused bits in the signature": sequence(
      tbs,
      algorithm,
      der(3, [Buffer.of(1), leaf.bits.subarray(1)]),
    ),
    "a value after the signature": sequence(...leaf.parts, hex("0500")),
    "a value after the certificate": Buffer.concat([leaf.der, hex("0500")]),
    "a signed long length": withLongLength.der,
  }).map(([name, der]) => ({ name, ...copyOf(der), reason: NOT_PROVED })),
  { name: "a unique ID", ...copyOf(withUniqueId.der), reason: /be checked/ },
  { name: "version 1", ...copyOf(version1.der), reason: NOT_PROVED },
  { name: "a version 1 CA", ...copyOf(oldCa.der), reason: NOT_PROVED },
  { name: "no certificate at all", ...copyOf(hex("3000")), reason: /checked/ },
  {
    name: "another encoding and a malformed intermediate",
    ...copyOf(reencode(leaf).der, hex("3000")),
    reason: /cannot be checked/,
  },
].map((row) => ({ ...row, name: `without the key: ${row.name}` }));

/** Endpoints that have their key, but no valid certificate. */
const INVALID: Endpoint[] = [
  { name: "version 1", ...holderOf(version1), reason: NOT_VERSION_3 },
  {
    name: "a forged version 1 certificate",
    ...holderOf(issueLeaf(impostor, { edit: toVersion1 })),
    reason: NOT_VERSION_3,
  },
  {
    name: "a wrong CA",
    ...holderOf(issueLeaf(issueCa("other"))),
    reason: NOT_SIGNED,
  },
  {
    name: "a wrong CA with the same name",
    ...holderOf(issueLeaf(impostor), impostor),
    reason: NOT_SIGNED,
  },
  {
    name: "a forged intermediate in another encoding",
    ...holderOf(issueLeaf(forgedMiddle), reencode(forgedMiddle)),
    reason: NOT_SIGNED,
  },
  {
    name: "a missing intermediate",
    ...holderOf(issueLeaf(middle)),
    reason: NOT_SIGNED,
  },
  {
    name: "an issuer that is no CA",
    ...holderOf(issueLeaf(noCa), noCa),
    reason: /its issuer is not a CA/,
  },
  {
    name: "an issuer that is no CA, in another encoding",
    ...holderOf(issueLeaf(noCa), reencode(noCa)),
    reason: /its issuer is not a CA/,
  },
  {
    name: "an issuer that may not sign certificates",
    ...holderOf(issueLeaf(signsOnlyCrls), signsOnlyCrls),
    reason: /lacks keyCertSign/,
    isAcceptedByRuntime: true,
  },
  {
    name: "a key that may sign only revocation lists",
    ...holderOf(issueLeaf(ca, { extensions: [LOCALHOST, ONLY_CRLS] })),
    reason: /key usage does not allow TLS/,
    isAcceptedByRuntime: true,
  },
  {
    name: "an expired certificate",
    ...holderOf(issueLeaf(ca, { days: [-2, -1] })),
    reason: /has expired/,
  },
  {
    name: "a certificate that is not valid yet",
    ...holderOf(issueLeaf(ca, { days: [1, 2] })),
    reason: /not valid yet/,
  },
  ...[{
    name: "a wrong name",
    ...holderOf(issueLeaf(ca, {
      extensions: [extension("11", sequence(dnsName("example.net")))],
    })),
    reason: /does not name localhost, only example.net/,
  }, {
    name: "a client's certificate, and an intermediate in another encoding",
    ...holderOf(
      issueLeaf(middle, { extensions: [LOCALHOST, ONLY_CLIENTS] }),
      reencode(middle),
    ),
    reason: /not valid for a server/,
  }, {
    name: "a name that its CA, in another encoding, may not issue",
    ...holderOf(issueLeaf(constrained), reencode(constrained)),
    reason: /may not issue certificates for this host/,
  }, {
    name: "a common name that its CA may not issue",
    ...holderOf(
      issueLeaf(constrained, { extensions: [IS_NO_CA] }),
      constrained,
    ),
    reason: /may not issue certificates for this host/,
    isAcceptedByRuntime: true,
  }].map((row) => ({ ...row, isForServers: true })),
];

/** Endpoints whose issuer is in the file of trusted CAs, but may not sign. */
const UNFIT_TRUSTED_ISSUERS: Endpoint[] = [{
  name: "a trusted issuer that has expired",
  ...holderOf(issueLeaf(expiredCa)),
  reason: /expired\W* has expired/,
  isAcceptedByRuntime: true,
}, {
  name: "a trusted issuer that is no CA",
  ...holderOf(issueLeaf(pinned)),
  isAcceptedByRuntime: true,
  reason: /its issuer is not a CA/,
}];

/** Returns the DER certificates of a PEM text. */
function decodeChain(pem: string): Buffer[] {
  return [...pem.matchAll(/-----BEGIN CERTIFICATE-----([^-]+)/g)]
    .map(([, base64]) => Buffer.from(base64, "base64"));
}

/** Returns DER certificates as PEM. */
export function encodeChain(chain: readonly Uint8Array[]): string {
  return chain.map((der) => new crypto.X509Certificate(der).toString()).join(
    "",
  );
}

const leafKey = crypto.createPrivateKey(read("leaf-key.pem"));

/** The chains of make_chains.sh. Each ends with its CA. */
export const OPENSSL_CHAINS: Endpoint[] = readdirSync(
  new URL("chains", import.meta.url),
).sort().map((name) => {
  const chain = decodeChain(read(`chains/${name}`));
  const reason = name.startsWith("unsupported")
    ? /cannot be checked: .* is signed with /
    : undefined;
  return {
    name,
    chain,
    key: leafKey,
    ca: encodeChain(chain.slice(-1)),
    reason,
  };
});

/** Every endpoint. */
export const ENDPOINTS: readonly Endpoint[] = [
  { name: "a valid certificate", ...holderOf(leaf) },
  {
    name: "a valid chain in any order",
    ...holderOf(issueLeaf(middle), ca, forgedMiddle, middle),
  },
  {
    name: "a valid certificate and a malformed one",
    ...holderOf(leaf, { der: hex("3000") }),
  },
  {
    name: "a common name without alternative names",
    ...holderOf(issueLeaf(middle, { extensions: [IS_NO_CA] }), middle),
  },
  {
    name: "a trusted intermediate without its root",
    ...holderOf(issueLeaf(trustedMiddle), trustedMiddle),
  },
  ...OPENSSL_CHAINS,
  ...WITHOUT_KEY,
  ...INVALID,
  ...UNFIT_TRUSTED_ISSUERS,
];

/** The CAs of the endpoints that this file issues, as PEM. */
export const TEST_CAS = encodeChain([
  ca.der,
  oldCa.der,
  pinned.der,
  expiredCa.der,
  trustedMiddle.der,
]);

/** The material of a valid server or peer. */
export const VALID_MATERIAL = {
  cert: encodeChain([leaf.der]),
  key: leaf.key.export({ format: "pem", type: "pkcs8" }) as string,
  ca: TEST_CAS,
};

/** Returns a CA and a chain for localhost, whose intermediate CA has a restriction. */
export function issueRestricted(restriction: "clients" | "servers" | "names") {
  const extensions = {
    clients: ONLY_CLIENTS,
    servers: ONLY_SERVERS,
    names: ONLY_EXAMPLE,
  };
  const issuer = issueCa("restricted", ca, extensions[restriction]);
  return {
    ca: encodeChain([ca.der]),
    cert: encodeChain([issueLeaf(issuer).der, issuer.der]),
  };
}
