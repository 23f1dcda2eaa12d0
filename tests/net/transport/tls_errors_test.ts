/** Tests the explanations of the errors that Node reports for a server's certificate. */
import assert from "node:assert/strict";
import { toConnectError } from "../../../net/transport/connector.ts";

for (
  const [code, message, reason] of [
    ["CERT_HAS_EXPIRED", "", /has expired, or one of its CAs has/],
    ["ERR_SSL_BAD_SIGNATURE", "", /has not proved that it has the key/],
    ["PATH_LENGTH_EXCEEDED", "", /more intermediate CAs/],
    ["UNSPECIFIED", "permitted subtree violation", /may not issue/],
    ["UNSPECIFIED", "excluded subtree violation", /may not issue/],
  ]
) {
  Deno.test(`toConnectError() reports ${message || code} as a rejected certificate`, () => {
    const cause = Object.assign(new Error(message), { code });
    const error = toConnectError({ host: "a", port: 1 }, cause);
    assert.equal(error.code, "unauthenticated");
    assert.match(error.message, reason);
  });
}
