/** Logs in to a broker with PLAIN (RFC 4616) or SCRAM (RFC 5802). */
import { Buffer } from "node:buffer";
import { ProglogError } from "../../core/errors.ts";
import * as scram from "../passwords.ts";
import { KAFKA_ERROR } from "../protocol/kafka/error_codes.ts";
import * as apis from "../protocol/kafka/messages/connection.ts";
import { formatServerFinal } from "../protocol/kafka/scram.ts";
import type { Connection } from "./connection.ts";

/** The supported SASL mechanisms. */
export const MECHANISMS = ["PLAIN", ...scram.SCRAM_MECHANISMS] as const;
/** The fraction of a session's lifetime after which a connection is replaced. */
const LIFETIME_FRACTION = 0.75;
/** A server-first-message. Its iterations are limited, because each takes time. */
const CHALLENGE = /^r=([^,]+),s=([^,]+),i=(\d{4,6})(,|$)/;

/** The credentials of a user. */
export interface Login {
  readonly mechanism: typeof MECHANISMS[number];
  readonly user: string;
  readonly password: string;
}

/** Authenticates a connection, and sets its expiry. Throws `unauthenticated`. */
export async function logIn(broker: Connection, login: Login): Promise<void> {
  const { mechanism, user, password } = login;
  const startMs = Date.now();
  const offer = await broker.send(apis.SASL_HANDSHAKE, { mechanism });
  if (offer.errorCode === KAFKA_ERROR.UNSUPPORTED_SASL_MECHANISM) {
    fail(`set sasl.mechanism to one of its mechanisms: ${offer.mechanisms}`);
  } else if (offer.errorCode !== 0) {
    fail("the port expects no login; remove SASL_ from security.protocol");
  }
  const exchange = async (text: string) => {
    const authBytes = Buffer.from(text);
    const response = await broker.send(apis.SASL_AUTHENTICATE, { authBytes });
    // The broker's message is omitted, because it may quote the request.
    if (response.errorCode !== 0) {
      fail(`the user name or the password is wrong for ${mechanism}`);
    }
    const lifetimeMs = response.sessionLifetimeMs || Infinity;
    broker.expiresAtMs = startMs + lifetimeMs * LIFETIME_FRACTION;
    return Buffer.from(response.authBytes).toString();
  };
  if (mechanism === "PLAIN") {
    await exchange(`\0${user}\0${password}`);
  } else {
    await runScram({ mechanism, user, password }, exchange);
  }
}

/** Runs the client's side of SCRAM, and verifies the server's signature. */
async function runScram(
  { mechanism, user, password }: Login & { mechanism: scram.ScramMechanism },
  exchange: (message: string) => Promise<string>,
): Promise<void> {
  const ownNonce = crypto.randomUUID();
  const name = user.replaceAll("=", "=3D").replaceAll(",", "=2C");
  const first = `n=${name},r=${ownNonce}`;
  const challenge = await exchange(`n,,${first}`);
  const [, nonce = "", saltText = "", count] = CHALLENGE.exec(challenge) ?? [];
  const salt = Buffer.from(saltText, "base64");
  const iterations = Number(count);
  if (!nonce.startsWith(ownNonce) || iterations < scram.ITERATIONS_MIN) {
    fail("its SCRAM challenge is invalid");
  }
  const parameters = { mechanism, salt, iterations };
  const salted = await scram.saltPassword(password, parameters);
  const { storedKey, serverKey } = scram.toPasswordHash(salted, parameters);
  const final = `c=biws,r=${nonce}`;
  const sign = (key: Uint8Array) =>
    scram.hmac(mechanism, key, `${first},${challenge},${final}`);
  const clientKey = scram.hmac(mechanism, salted, "Client Key");
  const proof = sign(storedKey).map((byte, at) => byte ^ clientKey[at]!);
  const reply = await exchange(`${final},p=${proof.toBase64()}`);
  if (reply.split(",")[0] !== formatServerFinal(sign(serverKey))) {
    fail("its SCRAM signature is wrong, so it does not know the password");
  }
}

function fail(reason: string): never {
  throw new ProglogError("unauthenticated", reason);
}
