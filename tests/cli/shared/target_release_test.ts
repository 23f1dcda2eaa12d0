/** Tests the check of the cluster to which a restore or a copy writes. */
import assert from "node:assert/strict";
import { checkTargetRelease } from "../../../cli/shared/target_release.ts";
import {
  PREVIOUS_RELEASE_LEVEL,
  SUPPORTED_LEVEL,
} from "../../../core/cluster/features/feature_levels.ts";

Deno.test("checkTargetRelease() accepts only the features of this and the previous release", () => {
  const check = (featureLevel?: object) =>
    checkTargetRelease({ featureLevel, version: "" });
  check({ level: SUPPORTED_LEVEL });
  check({ level: PREVIOUS_RELEASE_LEVEL });
  for (
    const featureLevel of [undefined, { level: PREVIOUS_RELEASE_LEVEL - 1 }]
  ) {
    assert.throws(() => check(featureLevel), {
      code: "invalid_argument",
      details: { kind: "other_version" },
    });
  }
});
