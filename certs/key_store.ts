/** Reads certificates and private keys in the PEM, PKCS #12 and JKS formats. */
import { Buffer } from "node:buffer";
import { createHash, createPrivateKey, X509Certificate } from "node:crypto";
import type { KeyObject } from "node:crypto";
import forge from "node-forge";
import { readDer } from "./der.ts";
import { decodeCertificates, parseBlocks } from "./pem.ts";

const JKS_MAGIC = 0xfeedfeed;
const JKS_KEY_TAG = 1;
const SHA1_BYTES = 20;

/** The certificates of a store, and a function that decrypts its first key. */
export interface KeyStore {
  readonly certificates: readonly X509Certificate[];
  readKey(password: string): KeyObject;
}

/** Parses a store. It throws a plain error if the format or a password is wrong. */
export function parseKeyStore(bytes: Buffer, password: string): KeyStore {
  if (bytes.readUInt32BE() === JKS_MAGIC) return parseJks(bytes);
  const blocks = parseBlocks({ path: "", text: bytes.toString() });
  if (blocks.length === 0) return parsePkcs12(bytes, password);
  const key = blocks.find(({ label }) => label.endsWith("PRIVATE KEY"))?.text;
  const certificates = decodeCertificates(bytes.toString())
    .map((der) => new X509Certificate(der));
  return { certificates, readKey: (password) => decryptPem(key!, password) };
}

function decryptPem(key: string, passphrase: string): KeyObject {
  try {
    return createPrivateKey({ key, passphrase });
  } catch {
    // The runtime lacks the PKCS #12 ciphers, which Kafka's Java client requires.
    const info = forge.pki.encryptedPrivateKeyFromPem(key);
    return toKey(toDer(forge.pki.decryptPrivateKeyInfo(info, passphrase)));
  }
}

function parsePkcs12(bytes: Buffer, password: string): KeyStore {
  const { asn1, pki, pkcs12 } = forge;
  const pfx = asn1.fromDer(bytes.toString("latin1"));
  const bags = pkcs12.pkcs12FromAsn1(pfx, password).safeContents
    .flatMap(({ safeBags }) => safeBags);
  // forge decodes RSA keys and their certificates, and leaves others as ASN.1.
  const certificates = bags.filter(({ type }) => type === pki.oids.certBag)
    .map((bag) => toDer(bag.asn1 ?? pki.certificateToAsn1(bag.cert!)))
    .map((der) => new X509Certificate(der));
  const readKey = () => {
    const { key, asn1 } = bags.find((bag) => bag.key !== undefined)!;
    if (key) return createPrivateKey(pki.privateKeyToPem(key));
    return toKey(toDer(asn1));
  };
  return { certificates, readKey };
}

/**
 * Parses a JKS store. Its password protects only a checksum, which is not verified.
 *
 *     store: | magic: 4 | version: 4 | count: 4 | entries | checksum |
 *     entry: | tag: 4 | alias | time: 8 | if a key: key, count: 4 | (type, DER)... |
 */
function parseJks(bytes: Buffer): KeyStore {
  let position = 8;
  const take = (count: number) => bytes.subarray(position, position += count);
  const readInt = (size: number) => take(size).readUIntBE(0, size);
  const certificates: X509Certificate[] = [];
  const keys: Buffer[] = [];
  for (let entries = readInt(4); entries > 0; entries--) {
    const isKey = readInt(4) === JKS_KEY_TAG;
    take(readInt(2) + 8);
    if (isKey) keys.push(take(readInt(4)));
    for (let count = isKey ? readInt(4) : 1; count > 0; count--) {
      take(readInt(2));
      certificates.push(new X509Certificate(take(readInt(4))));
    }
  }
  return {
    certificates,
    readKey: (password) => decryptJks(keys[0]!, password),
  };
}

/** Decrypts a JKS key: a salt, the key XORed with a chain of hashes, and a checksum. */
function decryptJks(keyInfo: Buffer, password: string): KeyObject {
  const { content } = readDer(readDer(keyInfo)![0]!.content)![1]!;
  const secret = Buffer.from(password, "utf16le").swap16();
  const key = Buffer.from(content.subarray(SHA1_BYTES, -SHA1_BYTES));
  let mask = content.subarray(0, SHA1_BYTES);
  for (let at = 0; at < key.length; at++) {
    if (at % SHA1_BYTES === 0) {
      mask = createHash("sha1").update(secret).update(mask).digest();
    }
    key[at]! ^= mask[at % SHA1_BYTES]!;
  }
  return toKey(key);
}

function toDer(value: forge.asn1.Asn1): Buffer {
  return Buffer.from(forge.asn1.toDer(value).getBytes(), "latin1");
}

function toKey(key: Buffer): KeyObject {
  return createPrivateKey({ key, format: "der", type: "pkcs8" });
}
