/**
 * fast-check, configured with the seed of this run. Property tests import `fc` from
 * here and pass no seed of their own. They must await `fc.assert`, even if their
 * predicate is synchronous.
 */
import * as fc from "fast-check";
import { REPLAY_HINT, SEED } from "./seed.ts";

fc.configureGlobal({ seed: SEED });
fc.installGlobalPlugin(() => ({
  onAllRunsComplete({ failed }) {
    if (failed) console.error(REPLAY_HINT);
  },
}));

export { fc };
