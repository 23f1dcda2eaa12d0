/**
 * Parses and formats the messages of SCRAM (RFC 5802, section 7), without channel
 * binding. Errors never quote a message, because it may contain a proof.
 */
import { Buffer, isUtf8 } from "node:buffer";
import { ProglogError } from "../../../core/errors.ts";

/** Maximum size of a client's message. */
const MESSAGE_BYTES_MAX = 4096;
const CLIENT_FIRST =
  /^([ny],(?:a=([^,]+))?,)(n=([^,]+),r=([\x21-\x2b\x2d-\x7e]+)((?:,[A-Za-z]+=[^,]*)*))$/;
const CLIENT_FINAL =
  /^(c=([^,]+),r=([^,]+)(?:,[A-Za-z]+=[^,]*)*),p=([A-Za-z0-9+/]+={0,2})$/;

/** The first message of a client. */
export interface ClientFirst {
  readonly user: string;
  /** The identity as which the client wants to act. It may be empty. */
  readonly authorizationId: string;
  readonly nonce: string;
  readonly gs2Header: string;
  /** The message without the GS2 header. */
  readonly bare: string;
}

/** The first message of the server, and the message to which it responds. */
export interface Challenge {
  readonly first: ClientFirst;
  /** The client's nonce followed by the server's. */
  readonly nonce: string;
  readonly text: string;
}

/** A client's proof, and the AuthMessage that it signs. */
export interface ClientProof {
  readonly proof: Uint8Array;
  readonly authMessage: string;
}

/** Parses a client-first-message. Throws `unauthenticated`. */
export function parseClientFirst(message: Uint8Array): ClientFirst {
  const text = decode(message);
  if (text.startsWith("p=")) throw invalid("channel binding is not supported");
  const match = CLIENT_FIRST.exec(text);
  if (match === null) throw invalid("expected a client-first-message");
  const [
    ,
    gs2Header = "",
    id = "",
    bare = "",
    user = "",
    nonce = "",
    extensions = "",
  ] = match;
  if (/,tokenauth=true(,|$)/i.test(extensions)) {
    throw invalid("delegation tokens are not supported");
  }
  return {
    user: unescapeName(user),
    authorizationId: unescapeName(id),
    nonce,
    gs2Header,
    bare,
  };
}

/** Returns the server-first-message for a credential. */
export function createChallenge(
  first: ClientFirst,
  { salt, iterations }: {
    readonly salt: Uint8Array;
    readonly iterations: number;
  },
  serverNonce: string,
): Challenge {
  const nonce = first.nonce + serverNonce;
  return {
    first,
    nonce,
    text: `r=${nonce},s=${salt.toBase64()},i=${iterations}`,
  };
}

/** Parses the client-final-message of a challenge. Throws `unauthenticated`. */
export function parseClientFinal(
  message: Uint8Array,
  challenge: Challenge,
): ClientProof {
  const match = CLIENT_FINAL.exec(decode(message));
  if (match === null) throw invalid("expected a client-final-message");
  const [, signed, binding, nonce, proof = ""] = match;
  const { first } = challenge;
  // Kafka does not check the binding, so clients may omit their authorization ID.
  const headers = [first.gs2Header, `${first.gs2Header[0]},,`];
  if (!headers.some((header) => Buffer.from(header).toBase64() === binding)) {
    throw invalid("the channel binding does not match the first message");
  }
  // librdkafka before 2.6.1 repeats its own nonce.
  if (nonce !== challenge.nonce && nonce !== first.nonce + challenge.nonce) {
    throw invalid("the nonce does not match the challenge");
  }
  return {
    proof: Buffer.from(proof, "base64"),
    authMessage: `${first.bare},${challenge.text},${signed}`,
  };
}

/** Returns the server-final-message of a successful exchange. */
export function formatServerFinal(signature: Uint8Array): string {
  return `v=${signature.toBase64()}`;
}

function decode(message: Uint8Array): string {
  if (message.length > MESSAGE_BYTES_MAX) {
    throw invalid(`it exceeds ${MESSAGE_BYTES_MAX} bytes`);
  }
  if (!isUtf8(message) || message.includes(0)) {
    throw invalid("it is not UTF-8 text");
  }
  return Buffer.from(message).toString();
}

function unescapeName(name: string): string {
  if (/=(?!2C|3D)/.test(name)) {
    throw invalid('a name contains an unescaped "="');
  }
  return name.replace(/=2C|=3D/g, (escape) => escape === "=2C" ? "," : "=");
}

function invalid(reason: string): ProglogError {
  return new ProglogError(
    "unauthenticated",
    `Invalid SCRAM message: ${reason}`,
  );
}
