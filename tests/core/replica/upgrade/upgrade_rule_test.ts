import assert from "node:assert/strict";
import { decideUpgrade } from "../../../../core/replica/upgrade/upgrade_rule.ts";

/** Parses members such as "new", "old absent" or "old learner". They are named a, b, ... */
function decide(members, facts = {}) {
  const step = decideUpgrade({
    isPinned: false,
    isDamaged: false,
    ...facts,
    members: members.map((text, n) => {
      const [release, ...words] = text.split(" ");
      return {
        id: "abcde"[n],
        name: "abcde"[n],
        release: { new: "current", old: "older", "?": "unknown" }[release],
        contact: words.find((word) => ["absent", "awaited"].includes(word)) ??
          "responds",
        isVoter: !words.includes("learner"),
        isDrained: words.includes("drained"),
      };
    }),
  });
  const names = (step.successors ?? step.members ?? []).map(({ id }) => id);
  return [step.reason ?? step.kind, ...names].join(" ");
}

const ROWS = [
  ["a sole voter", ["new"], "raise"],
  ["a full stop", ["new", "new", "new awaited"], "raise"],
  ["the first upgraded node", ["new", "old", "old"], "hand_back b c"],
  ["an upgraded majority", ["new", "new", "old"], "hand_back c"],
  ["a stopped older voter", ["new", "new", "old absent"], "raise"],
  ["a drained older voter", ["new", "new", "old drained"], "raise"],
  ["a member that never ran", ["new", "new", "? absent"], "raise"],
  ["one of two older voters", ["new", "old drained", "old"], "hand_back c"],
  ["a late older voter", ["new", "new", "old awaited"], "contact c"],
  ["a missing announcement", ["new", "new", "?"], "contact c"],
  ["an older learner", ["new", "old learner"], "older_learner b"],
  ["a drained majority", ["new", "old drained", "old absent"], "minority b c"],
  ["an absent majority", ["new", "new absent", "old drained"], "minority b c"],
  ["a learner's support", ["new", "new learner", "old drained"], "minority c"],
  ["a pin", ["new"], "pin", { isPinned: true }],
  ["a pin and an older voter", ["new", "old"], "hand_back b", {
    isPinned: true,
  }],
  ["damage", ["new"], "damage", { isDamaged: true }],
];

for (const [name, members, expected, facts] of ROWS) {
  Deno.test(`decideUpgrade() returns "${expected}" for ${name}`, () => {
    assert.equal(decide(members, facts), expected);
  });
}
