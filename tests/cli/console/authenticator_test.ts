/** Tests the authentication of requests to the console. */
import assert from "node:assert/strict";
import {
  Authenticator,
  type AuthenticatorOptions,
} from "../../../cli/console/authenticator.ts";

const LOCAL: AuthenticatorOptions = {
  host: "127.0.0.1",
  port: 8500,
  isReadOnly: false,
};
const REMOTE: AuthenticatorOptions = {
  host: "10.0.0.1",
  port: 8500,
  isReadOnly: true,
};

/** Authenticates a request that has the given query string and headers. */
function authenticate(
  authenticator: Authenticator,
  { query = "", host = "127.0.0.1:8500", ...others }: Record<string, string>,
) {
  return authenticator.check({
    method: "GET",
    path: "/",
    query,
    headers: [[":authority", host], ...Object.entries(others)],
  } as never);
}

function logIn(authenticator: Authenticator, host: string): string {
  const result = authenticate(authenticator, {
    query: `token=${authenticator.token}`,
    host,
  });
  assert.ok(result.kind === "login");
  assert.match(result.cookie, /; HttpOnly; SameSite=Strict; Path=\/$/);
  return result.cookie.split(";")[0]!;
}

Deno.test("Authenticator on loopback accepts the link once and rejects other hosts and origins", () => {
  const authenticator = new Authenticator(LOCAL);
  assert.equal(authenticate(authenticator, {}).kind, "rejected");
  assert.equal(
    authenticate(authenticator, { query: "token=x" }).kind,
    "rejected",
  );
  const cookie = logIn(authenticator, "127.0.0.1:8500");
  assert.equal(authenticate(authenticator, { cookie }).kind, "authenticated");
  const link = { query: `token=${authenticator.token}` };
  assert.equal(authenticate(authenticator, link).kind, "rejected");
  const renamed = { cookie, host: "other.example:8500" };
  assert.equal(authenticate(authenticator, renamed).kind, "rejected");
  const crossOrigin = { cookie, origin: "http://other.example" };
  assert.equal(authenticate(authenticator, crossOrigin).kind, "rejected");
});

Deno.test("Authenticator on a network address accepts the link repeatedly, under any host name", () => {
  const authenticator = new Authenticator(REMOTE);
  const host = "console.example:8500";
  assert.equal(authenticate(authenticator, { host }).kind, "rejected");
  const cookies = [logIn(authenticator, host), logIn(authenticator, host)];
  for (const cookie of cookies) {
    const origin = `https://${host}`;
    assert.equal(
      authenticate(authenticator, { cookie, host, origin }).kind,
      "authenticated",
    );
    const crossOrigin = { cookie, host, origin: "http://other.example" };
    assert.equal(authenticate(authenticator, crossOrigin).kind, "rejected");
  }
  const forged = { host, cookie: `${cookies[0]}x` };
  assert.equal(authenticate(authenticator, forged).kind, "rejected");
});
