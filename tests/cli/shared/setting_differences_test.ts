/** Tests the comparison of the access settings of nodes. */
import assert from "node:assert/strict";
import { findSettingDifferences } from "../../../cli/shared/setting_differences.ts";

const SAME = { policy: "p", tokens: "t", limits: "l", ca: "c" };
const node = (nodeName, settingDigests) => ({
  status: { nodeName, settingDigests },
});

Deno.test("each differing setting is reported with the minority first", () => {
  for (const setting of Object.keys(SAME)) {
    const found = findSettingDifferences([
      node("a", SAME),
      node("b", { ...SAME, [setting]: "other" }),
      node("c", SAME),
    ]);
    assert.deepEqual(found.map((difference) => difference.setting), [setting]);
    assert.match(found[0].problem, /: b versus a, c$/);
  }
});

Deno.test("nodes without digests and unreachable nodes are not compared", () => {
  assert.deepEqual(
    findSettingDifferences([node("a", SAME), node("b", {}), {
      status: undefined,
    }]),
    [],
  );
});
