/** Tests the console's limits on failed logins. */
import assert from "node:assert/strict";
import { LoginLimiter } from "../../../cli/console/login_limiter.ts";
import { ProglogError } from "../../../core/errors.ts";

function createLimiter() {
  const clock = { nowMs: 0, monotonicMs: () => clock.nowMs };
  const limiter = new LoginLimiter(clock);
  /** Attempts a login that ends with an error code or "ok", and returns the result. */
  const attempt = (host, name, code) =>
    limiter.run(
      { host, name },
      () =>
        code === "ok"
          ? Promise.resolve("ok")
          : Promise.reject(new ProglogError(code, "")),
    )
      .catch((error) => error.code);
  return { clock, attempt };
}

Deno.test("LoginLimiter blocks a name at one address for the rest of a minute", async () => {
  const { clock, attempt } = createLimiter();
  for (let n = 0; n < 5; n++) {
    await attempt("10.0.0.1", "ann", "unauthenticated");
  }
  assert.equal(await attempt("10.0.0.1", "ann", "ok"), "overloaded");
  assert.equal(await attempt("10.0.0.1", "cy", "ok"), "ok");
  assert.equal(await attempt("10.0.0.2", "ann", "ok"), "ok");
  clock.nowMs = 60_000;
  assert.equal(await attempt("10.0.0.1", "ann", "ok"), "ok");
});

Deno.test("LoginLimiter blocks a network that tries many names", async () => {
  const { attempt } = createLimiter();
  for (let n = 0; n < 30; n++) {
    const code = "unauthenticated";
    assert.equal(await attempt(`2001:db8::${n}`, `user${n}`, code), code);
  }
  assert.equal(await attempt("2001:db8::ff", "ann", "ok"), "overloaded");
});

Deno.test("LoginLimiter counts neither successes nor outages", async () => {
  const { attempt } = createLimiter();
  for (let n = 0; n < 80; n++) {
    const code = n % 2 === 0 ? "ok" : "unavailable";
    assert.equal(await attempt("10.0.0.1", "ann", code), code);
  }
});
