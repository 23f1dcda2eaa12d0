/** Tests the messages and the proofs of SCRAM against the example of RFC 7677. */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { isProglogError } from "../../../../core/errors.ts";
import {
  hmac,
  saltPassword,
  toPasswordHash,
  verifyProof,
} from "../../../../net/passwords.ts";
import {
  createChallenge,
  formatServerFinal,
  parseClientFinal,
  parseClientFirst,
} from "../../../../net/protocol/kafka/scram.ts";
import { SeededRandom } from "../../../sim/world/random.ts";
import { REPLAY_HINT, SEED } from "../../../support/seed.ts";

const SERVER_NONCE = "%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0";
const FIRST = Buffer.from("n,,n=user,r=rOprNGfwEbeRWgbNEkqO");
const FINAL = Buffer.from(
  `c=biws,r=rOprNGfwEbeRWgbNEkqO${SERVER_NONCE},p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=`,
);
const PARAMETERS = {
  mechanism: "SCRAM-SHA-256",
  iterations: 4096,
  salt: Buffer.from("W22ZaJ0SNY7soEsUEjb6gQ==", "base64"),
} as const;
const HASH = toPasswordHash(
  await saltPassword("pencil", PARAMETERS),
  PARAMETERS,
);

function exchange(first: Uint8Array, final: Uint8Array) {
  return parseClientFinal(
    final,
    createChallenge(parseClientFirst(first), HASH, SERVER_NONCE),
  );
}

Deno.test("verifyProof() accepts the example of RFC 7677", () => {
  const { proof, authMessage } = exchange(FIRST, FINAL);
  assert.ok(verifyProof(proof, authMessage, HASH));
  assert.equal(
    formatServerFinal(hmac(HASH.mechanism, HASH.serverKey, authMessage)),
    "v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=",
  );
});

Deno.test("parseClientFirst() unescapes names once, and names what it rejects", () => {
  const parse = (text: string) => parseClientFirst(Buffer.from(text));
  assert.equal(parse("y,,n=é=2C=3D2C,r=a=,ext=1").user, "é,=2C");
  assert.throws(() => parse("n,,n=a=b,r=x"), /unescaped/);
  assert.throws(() => parse("p=tls-unique,,n=a,r=x"), /channel binding/);
  assert.throws(() => parse("n,,n=a,r=x,tokenauth=true"), /delegation/);
  assert.throws(() => parse("n,,m=1,n=a,r=x"), /client-first-message/);
  assert.throws(() => parse(`n,,n=a,r=${"x".repeat(4096)}`), /4096 bytes/);
});

Deno.test("a mutated SCRAM exchange fails cleanly unless its meaning is unchanged", () => {
  const random = new SeededRandom(SEED);
  const below = (limit: number) => random.nextU32() % limit;
  const syntax = Buffer.from(",=\0\nnyaprc23CD");
  const original = exchange(FIRST, FINAL);
  let parsedCount = 0;
  for (let round = 0; round < 5_000; round++) {
    const messages = [[...FIRST], [...FINAL]];
    for (let edits = 1 + below(3); edits > 0; edits--) {
      const bytes = messages[below(2)];
      const inserted = Array.from(
        { length: below(3) },
        () => below(2) ? below(256) : syntax[below(syntax.length)],
      );
      bytes.splice(below(bytes.length + 1), below(3), ...inserted);
    }
    let result;
    try {
      result = exchange(Buffer.from(messages[0]), Buffer.from(messages[1]));
    } catch (error) {
      assert.ok(
        isProglogError(error, "unauthenticated"),
        `${error} ${REPLAY_HINT}`,
      );
      continue;
    }
    parsedCount += 1;
    if (!verifyProof(result.proof, result.authMessage, HASH)) continue;
    assert.deepEqual(result, original, REPLAY_HINT);
    assert.deepEqual(messages[0], [...FIRST], REPLAY_HINT);
  }
  assert.ok(parsedCount > 100, REPLAY_HINT);
});
