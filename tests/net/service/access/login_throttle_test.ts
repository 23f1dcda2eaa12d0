/** Tests the rate limit on failed logins, and the bounds on password hashing. */
import assert from "node:assert/strict";
import { AccessState } from "../../../../core/cluster/access/access_state.ts";
import { LoginThrottle } from "../../../../net/service/access/login_throttle.ts";
import { PasswordVerifier } from "../../../../net/service/access/password_verifier.ts";
import { derivePassword, saltPassword } from "../../../../net/passwords.ts";
import { threadCpuMs } from "../../../support/thread_cpu.ts";
import { VirtualTime } from "../../../support/virtual_time.ts";

const mechanism = "SCRAM-SHA-256";

function attempt(
  address: string,
  user = "alice",
  signal = new AbortController().signal,
) {
  return { address, user, signal };
}

Deno.test("LoginThrottle limits the guesses of a network without locking the user out", async () => {
  const time = new VirtualTime();
  const throttle = new LoginThrottle({ clock: time, scheduler: time });
  const disconnect = new AbortController();
  let guessCount = 0;
  const guesses = Promise.allSettled(
    Array.from({ length: 1_030 }, (_, n) =>
      throttle.run(
        attempt(`[2001:db8::${n}]:${n}`, "alice", disconnect.signal),
        () => ++guessCount < 0,
      )),
  );
  assert.ok(await throttle.run(attempt("192.0.2.1:1"), () => true));
  await time.run(950);
  assert.equal(guessCount, 10);
  assert.ok(
    await time.settled(
      throttle.run(attempt("[2001:db8::1]:1", "bob"), () => true),
      200,
    ),
  );
  disconnect.abort();
  const codes = (await time.settled(guesses, 200)).map(({ reason }) =>
    reason?.code
  );
  assert.equal(codes.filter((code) => code === "overloaded").length, 5);
  assert.equal(time.timerCount, 0);
});

Deno.test("PasswordVerifier bounds its queue, and its decoys resemble stored credentials", async () => {
  const [time, access] = [new VirtualTime(), new AccessState()];
  const hash = await derivePassword("long secret", {
    mechanism,
    iterations: 4_100,
  });
  access.change([{
    operation: "put",
    entry: { kind: "password", subject: "alice", createdBy: "", ...hash },
  }]);
  const create = (key: number) =>
    new PasswordVerifier({
      clock: time,
      scheduler: time,
      getAccess: () => access,
      getDecoyKey: () => Uint8Array.of(key),
    });
  const verifier = create(1);
  const decoy = verifier.find("bob", mechanism);
  assert.equal(decoy.iterations, 4_100);
  assert.deepEqual(create(1).find("bob", mechanism), decoy);
  assert.notDeepEqual(create(2).find("bob", mechanism).salt, decoy.salt);
  assert.notDeepEqual(verifier.find("carol", mechanism).salt, decoy.salt);
  const results = await Promise.allSettled(
    Array.from(
      { length: 257 },
      (_, n) => verifier.checkText(attempt(`host${n}:1`), "long secret"),
    ),
  );
  assert.deepEqual(results.flatMap(({ reason }) => reason?.code ?? []), [
    "overloaded",
  ]);
});

Deno.test("saltPassword() hashes outside the event loop's thread", async () => {
  const [startMs, startCpuMs] = [performance.now(), threadCpuMs()];
  await saltPassword("long secret", {
    mechanism,
    iterations: 1_000_000,
    salt: new Uint8Array(16),
  });
  assert.ok(threadCpuMs() - startCpuMs < (performance.now() - startMs) / 2);
});
