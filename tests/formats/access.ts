/** Checks the users, credentials and rules that an archive expects. */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { createHash, createHmac, pbkdf2Sync } from "node:crypto";
import { isDeepStrictEqual } from "node:util";
import { METADATA } from "../../net/protocol/kafka/messages/cluster.ts";
import {
  SASL_AUTHENTICATE,
  SASL_HANDSHAKE,
} from "../../net/protocol/kafka/messages/connection.ts";
import type { KafkaClient } from "../support/kafka_client.ts";
import { pickExpected } from "./contents.ts";
import type { HttpApi } from "./http_api.ts";

/** The credentials of a Kafka client. */
export interface Login {
  readonly mechanism: "PLAIN" | "SCRAM-SHA-256" | "SCRAM-SHA-512";
  readonly user: string;
  readonly password: string;
}

/** Asserts that the cluster stores exactly these entries. An absent field is not checked. */
export async function checkAccess(
  api: HttpApi,
  expected: readonly object[],
): Promise<void> {
  const { entries, nextPage } = await api.call("proglog.v1.Access/List", {});
  assert.equal(nextPage, "");
  const missing = expected.filter((entry) => {
    const index = entries.findIndex((found) =>
      isDeepStrictEqual(pickExpected(found, entry), entry)
    );
    if (index >= 0) entries.splice(index, 1);
    return index < 0;
  });
  assert.deepEqual(
    { missing, unexpected: entries },
    { missing: [], unexpected: [] },
  );
}

/** Logs in, and returns the error code and the topics that the user can see. */
export async function logIn(client: KafkaClient, login: Login) {
  const { mechanism, user, password } = login;
  await client.request(SASL_HANDSHAKE, 1, { mechanism });
  const { errorCode } = mechanism === "PLAIN"
    ? await authenticate(client, `\0${user}\0${password}`)
    : await exchangeScram(client, login);
  if (errorCode !== 0) return { errorCode };
  return { errorCode, topics: await listVisibleTopics(client) };
}

/** Returns the sorted names of the topics that a connection's subject can see. */
export async function listVisibleTopics(client: KafkaClient) {
  const { topics } = await client.request(METADATA, 4, { topics: null });
  return topics.map(({ name }) => name).sort();
}

/** Runs the client's side of RFC 5802, and verifies the server's signature. */
async function exchangeScram(
  client: KafkaClient,
  { mechanism, user, password }: Login,
) {
  const first = `n=${user},r=formats`;
  const challenge = await authenticate(client, `n,,${first}`);
  if (challenge.errorCode !== 0) return challenge;
  const [, nonce, salt, iterations] = /^r=(.*),s=(.*),i=(\d+)$/.exec(
    challenge.text,
  )!;
  const bits = Number(mechanism.slice(-3));
  const hash = `sha${bits}`;
  const hmac = (key: Uint8Array, text: string) =>
    createHmac(hash, key).update(text).digest();
  const salted = pbkdf2Sync(
    password,
    Buffer.from(salt, "base64"),
    Number(iterations),
    bits / 8,
    hash,
  );
  const clientKey = hmac(salted, "Client Key");
  const last = `c=biws,r=${nonce}`;
  const signed = `${first},${challenge.text},${last}`;
  const signature = hmac(createHash(hash).update(clientKey).digest(), signed);
  const proof = clientKey.map((byte, n) => byte ^ signature[n]).toBase64();
  const result = await authenticate(client, `${last},p=${proof}`);
  if (result.errorCode === 0) {
    const verifier = hmac(hmac(salted, "Server Key"), signed).toBase64();
    assert.equal(result.text, `v=${verifier}`);
  }
  return result;
}

async function authenticate(client: KafkaClient, message: string) {
  const { errorCode, authBytes } = await client.request(SASL_AUTHENTICATE, 1, {
    authBytes: new TextEncoder().encode(message),
  });
  return { errorCode, text: new TextDecoder().decode(authBytes) };
}
