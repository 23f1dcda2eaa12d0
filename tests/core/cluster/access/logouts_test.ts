import assert from "node:assert/strict";
import {
  CREDENTIAL_LOGOUTS_MAX,
  encodeLogoutCommand,
  Logouts,
  LOGOUTS_MAX,
} from "../../../../core/cluster/access/logouts.ts";
import type { SessionRef } from "../../../../core/cluster/access/types.ts";
import { HOUR_MS } from "../../../../core/timing/time.ts";
import { fc } from "../../../support/property.ts";
import { toSession } from "./entries.ts";

function logOut(logouts: Logouts, session: SessionRef, appendTimeMs = 0): void {
  const { bytes } = encodeLogoutCommand(session);
  assert.ok(logouts.execute(bytes, { appendTimeMs }).ok);
}

Deno.test("Logouts keeps every logout in effect, in any order and beyond the limit", () => {
  const logins = fc.array(fc.nat(1_000), {
    minLength: 2 * CREDENTIAL_LOGOUTS_MAX,
    maxLength: 3 * CREDENTIAL_LOGOUTS_MAX,
  });
  fc.assert(
    fc.property(logins, (logins) => {
      const logouts = new Logouts();
      for (const login of logins) logOut(logouts, toSession(login));
      assert.ok(logins.every((login) => logouts.hasEnded(toSession(login))));
      assert.ok(!logouts.hasEnded(toSession(1_001)));
      assert.ok(!logouts.hasEnded(toSession(logins[0], 1)));
    }),
    { numRuns: 10 },
  );
});

Deno.test("Logouts ends the earlier sessions of a credential when the whole table is full", () => {
  const logouts = new Logouts();
  for (let n = 0; n < LOGOUTS_MAX; n++) logOut(logouts, toSession(5, n));
  assert.ok(!logouts.hasEnded(toSession(4, 0)));
  logOut(logouts, toSession(5, LOGOUTS_MAX));
  assert.deepEqual(
    [4, 5, 6].map((login) => logouts.hasEnded(toSession(login, LOGOUTS_MAX))),
    [true, true, false],
  );
});

Deno.test("Logouts removes a row a day after its sessions, by the trusted time", () => {
  let trustedMs = 35 * HOUR_MS;
  const logouts = new Logouts(() => trustedMs);
  logOut(logouts, toSession(1));
  logOut(logouts, toSession(1, 1), 1_000 * HOUR_MS);
  assert.ok(logouts.hasEnded(toSession(1)));
  trustedMs = 37 * HOUR_MS;
  logOut(logouts, toSession(2, 1), 1_000 * HOUR_MS);
  assert.ok(!logouts.hasEnded(toSession(1)));
});
