/** Decides whether retention threatens a reader. This file must run in a browser. */
import { HOUR_MS } from "../../timing/time.ts";

/**
 * The share of its lifetime after which an unread record is at risk. A fixed
 * time would always warn about a log with a short retention.
 */
const AT_RISK_LIFETIME_SHARE = 0.25;

/** The time until a loss below which a risk is urgent. */
export const URGENT_LOSS_MS: number = HOUR_MS;

/** Reports whether an unread record is at risk. `timeToLossMs` is Infinity without a limit. */
export function isAtRisk(ageMs: number, timeToLossMs: number): boolean {
  return ageMs >= (ageMs + timeToLossMs) * AT_RISK_LIFETIME_SHARE;
}
