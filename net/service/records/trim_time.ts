/** Validates the time in a request that trims a log or a topic. */
import { ProglogError } from "../../../core/errors.ts";
import { formatIsoTime } from "../../../core/text/iso_time.ts";
import { formatDuration } from "../../../core/text/units.ts";
import type { RaftGroup } from "../raft_group.ts";

/** How far a caller's clock may be ahead of the leader's. */
const CLOCK_SKEW_MAX_MS = 60_000;

/** Throws `invalid_argument` for a time in the future, which would delete every record. */
export function checkTrimTime(
  { clock }: RaftGroup,
  beforeTimeMs: number,
): void {
  const aheadMs = beforeTimeMs - clock.wallMs();
  if (aheadMs <= CLOCK_SKEW_MAX_MS) return;
  throw new ProglogError(
    "invalid_argument",
    `Cannot trim before ${
      formatIsoTime(beforeTimeMs)
    }: that time is in the future, ${
      formatDuration(aheadMs)
    } ahead of the leader's clock. If it has passed, \`proglog status\` names the wrong clock`,
  );
}
