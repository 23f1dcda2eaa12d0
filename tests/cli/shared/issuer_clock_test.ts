/** Tests the commands that issue certificates on a machine whose clock differs from the cluster's. */
import assert from "node:assert/strict";
import { DAY_MS, MINUTE_MS } from "../../../core/timing/time.ts";
import { skewLocalClock } from "../support/local_clock.ts";
import { withSecureCluster } from "../support/secure_cluster.ts";

Deno.test("certs renew and certs rotate-ca keep the files if the cluster would reject the new ones", () =>
  withSecureCluster(async ({ directory, expect }) => {
    const read = () =>
      ["ca", "server", "root-client"].map((name) =>
        Deno.readTextFileSync(`${directory}/${name}.pem`)
      );
    const before = read();
    const cases = [
      [3 * DAY_MS, "certs renew", /3 d ahead of .* not valid yet/],
      [3 * DAY_MS, "certs rotate-ca", /3 d ahead of .* not valid yet/],
      [-3 * DAY_MS, "certs renew --validity-days 2", /3 d behind .* expired/],
    ] as const;
    for (const [aheadMs, line, error] of cases) {
      using _ = skewLocalClock(aheadMs);
      await expect(line, error, { code: 1 });
      assert.deepEqual(read(), before);
    }
  }));

Deno.test("certs renew warns of a clock difference that leaves the certificates valid", () =>
  withSecureCluster(async ({ expect }) => {
    for (const aheadMs of [3 * MINUTE_MS, -3 * DAY_MS]) {
      using _ = skewLocalClock(aheadMs);
      await expect("certs renew", /valid until[^]*warning: this machine's/);
    }
  }));

Deno.test("invite warns if the cluster would reject the certificate", () =>
  withSecureCluster(async ({ expect }) => {
    using _ = skewLocalClock(3 * DAY_MS);
    await expect(
      "invite client shop --via 127.0.0.1 --out $D/shop.invite",
      /warning: .* 3 d ahead of .* not valid yet/,
    );
  }));

Deno.test("certs renew and invite warn of a jump that the local clock shares with the cluster", () =>
  withSecureCluster(async ({ expect }) => {
    const { now } = Date;
    using cleanup = new DisposableStack();
    cleanup.defer(() => Date.now = now);
    Date.now = () => now() + 3 * DAY_MS;
    const warning = /warning: .* 3 d ahead of the trusted time.* not valid yet/;
    await expect(
      "invite client shop --via 127.0.0.1 --out $D/shop.invite",
      warning,
    );
    // The renewal comes last, because TLS checks the new certificates with the real clock.
    await expect("certs renew", warning);
  }));
