/** Tests that a missing credential never selects another one, and that no error has a token. */
import assert from "node:assert/strict";
import { inspect } from "node:util";
import { redactTokens } from "../../../core/text/redaction.ts";
import { createClient } from "../../../net/client/mod.ts";
import { loadToken } from "../../../net/client/credentials.ts";
import { discoverCluster } from "../../../net/settings/discover.ts";

const TOKEN = `proglog_${"3f".repeat(32)}`;

Deno.test("createClient() refuses a credential option without a value", () => {
  for (const argument of ["token", "tokenFile", "tls"]) {
    for (const value of [undefined, null, ""]) {
      assert.throws(() => createClient({ [argument]: value }), {
        code: "invalid_argument",
        details: { argument },
      });
    }
  }
});

Deno.test("redactTokens() hides tokens, and keeps other names", () => {
  const names = "proglog_credential_expiry_timestamp_seconds proglog_e2e_1a2b";
  assert.equal(
    redactTokens(`--token=${TOKEN}: ${names}`),
    `--token=proglog_[redacted]: ${names}`,
  );
});

Deno.test("loadToken() explains a token in place of a path, and an empty file", async () => {
  assert.throws(
    () => loadToken({ tokenFile: TOKEN }),
    (error) =>
      /is a token/.test(error.message) && !inspect(error).includes(TOKEN),
  );
  const tokenFile = await Deno.makeTempFile();
  try {
    assert.throws(() => loadToken({ tokenFile }), /token file .*: it is empty/);
  } finally {
    await Deno.remove(tokenFile);
  }
});

Deno.test("discoverCluster() does not fall back to the root certificate after a mistake", async () => {
  const directory = await Deno.makeTempDir();
  const discover = (variables: object) =>
    discoverCluster({
      needs: "certificate",
      env: (name) =>
        ({ HOME: directory, PROGLOG_ADDR: "127.0.0.1:1", ...variables })[name],
    });
  try {
    for (const name of ["PROGLOG_AUTH_TOKEN", "PROGLOG_TOKEN_FILE"]) {
      await assert.rejects(discover({ [name]: "" }), /is empty/);
    }
    const guess = { PROGLOG_TOKEN: TOKEN };
    await assert.rejects(discover(guess), /set PROGLOG_AUTH_TOKEN/);
    const { bearer } = await discover({ ...guess, PROGLOG_AUTH_TOKEN: "t" });
    assert.deepEqual(bearer, { token: "t" });
    const { tls } = await discover({ ...guess, PROGLOG_AS: "shop" });
    assert.match(tls.certFile, /shop/);
  } finally {
    await Deno.remove(directory, { recursive: true });
  }
});
