/**
 * fast-check, configured with the seed of this run. Property tests import `fc` from
 * here and pass no seed of their own.
 */
import fc from "fast-check";
import { REPLAY_HINT, SEED } from "./seed.ts";

fc.configureGlobal({
  seed: SEED,
  reporter(run) {
    if (!run.failed) return;
    throw new Error(`${fc.defaultReportMessage(run)}\n${REPLAY_HINT}`, {
      cause: run.errorInstance,
    });
  },
});

export { fc };
