/**
 * Compares the clock of a machine that issues certificates with the cluster's. The local
 * clock sets their validity period, and the nodes check it with their own clocks.
 */
import { BACKDATING_MS } from "../../certs/validation.ts";
import { ProglogError } from "../../core/errors.ts";
import { DAY_MS } from "../../core/timing/time.ts";
import type { ClientOptions } from "../options/options.ts";
import { surveyClocks } from "./cluster_time.ts";
import { describeLocalSkew } from "./wrong_clocks.ts";
import { printNotice } from "../terminal/output.ts";

/**
 * Throws `conflict` if the cluster would reject a certificate that is issued now, and warns
 * of a smaller difference. `action` follows "Cannot" in the error.
 */
export async function checkIssuerClock(
  options: ClientOptions,
  { action, validityDays }: {
    readonly action: string;
    readonly validityDays: number;
  },
): Promise<void> {
  const { skewMs, jump } = await surveyClocks(options);
  const rejection = describeRejection({ skewMs, validityDays });
  if (rejection !== undefined) {
    throw new ProglogError(
      "conflict",
      `Cannot ${action}: ${rejection}`,
    );
  }
  if (skewMs === 0) warnOfJump(jump);
  else printNotice(`warning: ${describeLocalSkew(skewMs)}`);
}

/** Prints a warning if the clocks differ. It is for commands that replace no certificate. */
export async function warnOfIssuerClock(
  options: ClientOptions,
  validityDays: number,
): Promise<void> {
  const { skewMs, jump } = await surveyClocks(options);
  if (skewMs === 0) return warnOfJump(jump);
  const rejection = describeRejection({ skewMs, validityDays });
  printNotice(`warning: ${rejection ?? describeLocalSkew(skewMs)}`);
}

/** Prints a warning if the local clock shares a jump with the cluster. It may be an outage. */
function warnOfJump(jump: string | undefined): void {
  if (jump === undefined) return;
  printNotice(
    `warning: ${jump}. If that time is wrong, the nodes will reject a new certificate as not valid yet once their clocks are corrected, so correct this machine's clock first and issue it again`,
  );
}

/** Returns why nodes whose clocks are `skewMs` ahead would reject a new certificate, if they would. */
function describeRejection(
  { skewMs, validityDays }: Record<"skewMs" | "validityDays", number>,
): string | undefined {
  const isEarly = skewMs < -BACKDATING_MS;
  if (!isEarly && skewMs < validityDays * DAY_MS) return undefined;
  return `${
    describeLocalSkew(skewMs)
  }, so the nodes would reject a new certificate as ${
    isEarly ? "not valid yet" : "expired"
  }`;
}
