/**
 * Verifies the two kinds of signature that Deno's TLS accepts and its `node:crypto`
 * cannot check: ECDSA on P-521 with SHA-256, which is OpenSSL's default digest, and RSA
 * with more than 4,096 bits. All inputs are public, so timing does not matter.
 *
 * A handshake calls these functions synchronously, so a library cannot be loaded on
 * demand. Importing `@noble/curves` would add 30 to 100 ms to the start of every client.
 */
import { Buffer } from "node:buffer";
import { createHash } from "node:crypto";
import { decodeUnsigned, readDer, TAG, unwrapSingle } from "./der.ts";

/** The name of a digest in `node:crypto`. */
export type Digest = "sha256" | "sha384" | "sha512";

/** An RSA public key. */
export interface RsaKey {
  readonly modulus: bigint;
  readonly exponent: bigint;
}

/** A signature, and the hash of the signed bytes. */
interface SignedHash {
  readonly hash: Uint8Array;
  readonly signature: Uint8Array;
}

/** An RSA signature. With PSS, the salt is as long as the hash. */
interface RsaSignedHash extends SignedHash {
  readonly padding: "pkcs1" | "pss";
  readonly digest: Digest;
}

/** The DER that precedes a hash in a PKCS #1 signature (RFC 8017 section 9.2). */
const DIGEST_INFO_PREFIXES: Readonly<Record<Digest, string>> = {
  sha256: "3031300d060960864801650304020105000420",
  sha384: "3041300d060960864801650304020205000430",
  sha512: "3051300d060960864801650304020305000440",
};
/** Maximum public exponent, which bounds the work of a verification. */
const EXPONENT_MAX = 2n ** 33n;

/** Reports whether an RSA signature is valid (RFC 8017 sections 8.1.2 and 8.2.2). */
export function verifyRsa(
  { modulus, exponent }: RsaKey,
  signed: RsaSignedHash,
): boolean {
  const bits = modulus.toString(2).length;
  const signature = decodeUnsigned(signed.signature);
  if (signed.signature.length !== Math.ceil(bits / 8)) return false;
  if (signature >= modulus || exponent > EXPONENT_MAX) return false;
  const message = power(signature, { exponent, modulus });
  // Comparing with a new encoding leaves no room for a lenient parser.
  const expected = signed.padding === "pss"
    ? encodePss(signed, { message, bits: bits - 1 })
    : encodePkcs1(signed);
  return message === expected;
}

/** Returns the message 00 01 ff..ff 00 DigestInfo, as long as the signature. */
function encodePkcs1({ digest, hash, signature }: RsaSignedHash): bigint {
  const prefix = Buffer.from(DIGEST_INFO_PREFIXES[digest], "hex");
  const padding = Buffer.alloc(
    signature.length - 3 - prefix.length - hash.length,
    0xff,
  );
  return decodeUnsigned(
    Buffer.concat([Buffer.of(0, 1), padding, Buffer.of(0), prefix, hash]),
  );
}

/**
 * Returns the PSS encoding of a hash with `bits` bits and the salt that `message`
 * contains (RFC 8017 section 9.1.1):
 *
 *     | (00..00 01 salt) xor MGF1(H) | H = digest(8 zeros, hash, salt) | bc |
 */
function encodePss(
  { digest, hash }: RsaSignedHash,
  { message, bits }: { readonly message: bigint; readonly bits: number },
): bigint {
  const hashBits = hash.length * 8;
  const blockBits = bits - hashBits - 8;
  const toBytes = (value: bigint): Buffer => {
    const hex = BigInt.asUintN(hashBits, value).toString(16);
    return Buffer.from(hex.padStart(hash.length * 2, "0"), "hex");
  };
  const mask = generateMask(digest, toBytes(message >> 8n), blockBits);
  const salt = toBytes((message >> BigInt(hashBits + 8)) ^ mask);
  const saltedHash = createHash(digest)
    .update(Buffer.concat([Buffer.alloc(8), hash, salt])).digest();
  const block = decodeUnsigned(Buffer.concat([Buffer.of(1), salt]));
  const maskedBlock = block ^ generateMask(digest, saltedHash, blockBits);
  const trailer = decodeUnsigned(Buffer.concat([saltedHash, Buffer.of(0xbc)]));
  return (maskedBlock << BigInt(hashBits + 8)) | trailer;
}

/** Returns the output of MGF1 for whole bytes, reduced to `bits` bits. */
function generateMask(digest: Digest, seed: Uint8Array, bits: number): bigint {
  const sizeBytes = Math.ceil(bits / 8);
  const hashes: Uint8Array[] = [];
  while (hashes.length * seed.length < sizeBytes) {
    const counter = Buffer.alloc(4);
    counter.writeUInt32BE(hashes.length);
    hashes.push(createHash(digest).update(seed).update(counter).digest());
  }
  const bytes = Buffer.concat(hashes).subarray(0, sizeBytes);
  return BigInt.asUintN(bits, decodeUnsigned(bytes));
}

/** A point in projective coordinates. The neutral element is (0, 1, 0). */
type Point = readonly [x: bigint, y: bigint, z: bigint];

/** The curve y² = x³ - 3x + B modulo P, and its order (NIST SP 800-186, 3.2.1.5). */
const P = 2n ** 521n - 1n;
const B =
  0x51953eb9618e1c9a1f929a21a0b68540eea2da725b99b315f3b8b489918ef109e156193951ec7e937b1652c0bd3bb1bf073573df883d2c34f1ef451fd46b503f00n;
const ORDER =
  0x01fffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffa51868783bf2f966b7fcc0148f709a5d03bb5c9b8899c47aebb6fb71e91386409n;
const GENERATOR: Point = [
  0xc6858e06b70404e9cd9e3ecb662395b4429c648139053fb521f828af606b4d3dbaa14b5e77efe75928fe1dc127a2ffa8de3348b3c1856a429bf97e7e31c2e5bd66n,
  0x011839296a789a3bc0045c8a5fb42c7d1bd998f54449579b446817afbd17273e662c97ee72995ef42640c550b9013fad0761353c7086a272c24088be94769fd16650n,
  1n,
];
const COORDINATE_BYTES = 66;

/**
 * Reports whether a DER-encoded ECDSA signature is valid (SEC 1 section 4.1.4).
 * `publicKey` is an uncompressed point on P-521.
 */
export function verifyP521(
  publicKey: Uint8Array,
  { hash, signature }: SignedHash,
): boolean {
  const key = decodePoint(publicKey);
  const [r = 0n, s = 0n] =
    (unwrapSingle(readDer(signature), TAG.sequence) ?? [])
      .map(({ content }) => decodeUnsigned(content));
  if (key === undefined) return false;
  if (r === 0n || s === 0n || r >= ORDER || s >= ORDER) return false;
  const inverse = invert(s, ORDER);
  const [x, , z] = addPoints(
    multiplyPoint(GENERATOR, decodeUnsigned(hash) * inverse % ORDER),
    multiplyPoint(key, r * inverse % ORDER),
  );
  return z !== 0n && reduce(x * invert(z, P)) % ORDER === r;
}

/** Parses 04 x y. Returns undefined unless it is a point on the curve. */
function decodePoint(bytes: Uint8Array): Point | undefined {
  if (bytes[0] !== 4 || bytes.length !== 1 + 2 * COORDINATE_BYTES) {
    return undefined;
  }
  const x = decodeUnsigned(bytes.subarray(1, 1 + COORDINATE_BYTES));
  const y = decodeUnsigned(bytes.subarray(1 + COORDINATE_BYTES));
  return reduce(x ** 3n - 3n * x + B - y * y) === 0n ? [x, y, 1n] : undefined;
}

function multiplyPoint(point: Point, factor: bigint): Point {
  let product: Point = [0n, 1n, 0n];
  for (const bit of factor.toString(2)) {
    product = addPoints(product, product);
    if (bit === "1") product = addPoints(product, point);
  }
  return product;
}

/**
 * Adds two points with the complete formula of Renes, Costello and Batina, which needs
 * no special case for equal, opposite or neutral points.
 */
function addPoints([x1, y1, z1]: Point, [x2, y2, z2]: Point): Point {
  const [xx, yy, zz] = [x1 * x2, y1 * y2, z1 * z2];
  const xy = x1 * y2 + x2 * y1;
  const xz = x1 * z2 + x2 * z1;
  const yz = y1 * z2 + y2 * z1;
  const offset = reduce(3n * (B * zz - xz));
  const [difference, sum] = [yy - offset, yy + offset];
  const linear = 3n * (xx - zz);
  const mixed = reduce(3n * (B * xz - xx - 3n * zz));
  return [
    reduce(xy * difference - yz * mixed),
    reduce(linear * mixed + sum * difference),
    reduce(yz * sum + xy * linear),
  ];
}

/** Returns the non-negative remainder modulo P. */
function reduce(value: bigint): bigint {
  const remainder = value % P;
  return remainder < 0n ? remainder + P : remainder;
}

/** Returns the inverse modulo a prime, by Fermat's little theorem. */
function invert(value: bigint, prime: bigint): bigint {
  return power(value, { exponent: prime - 2n, modulus: prime });
}

function power(base: bigint, { exponent, modulus }: RsaKey): bigint {
  let result = 1n;
  for (const bit of exponent.toString(2)) {
    result = result * result % modulus;
    if (bit === "1") result = result * base % modulus;
  }
  return result;
}
