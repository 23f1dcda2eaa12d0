/** Tests that claims are totally ordered, so that member tables converge. */
import assert from "node:assert/strict";
import {
  type Claim,
  compareClaims,
  refutingIncarnation,
  resolveTakeover,
} from "../../../core/swim/precedence.ts";
import { SeededRandom } from "../../sim/world/random.ts";
import { fc } from "../../support/property.ts";
import { ScriptedNode } from "./scripted_node.ts";

const claim: fc.Arbitrary<Claim> = fc.record(
  {
    status: fc.constantFrom("alive", "suspect", "dead", "left"),
    incarnation: fc.nat(5),
  },
  { noNullPrototype: true },
);

function join(a: Claim, b: Claim): Claim {
  return compareClaims(a, b) >= 0 ? a : b;
}

Deno.test("compareClaims() is a total order", async () => {
  await fc.assert(fc.property(claim, claim, claim, (a, b, c) => {
    assert.equal(compareClaims(a, b) + compareClaims(b, a), 0);

    if (compareClaims(a, b) === 0) assert.deepEqual(a, b);
    if (compareClaims(a, b) <= 0 && compareClaims(b, c) <= 0) {
      assert.ok(compareClaims(a, c) <= 0);
    }
  }));
});

Deno.test("taking the winner of two claims is associative, commutative and idempotent", async () => {
  await fc.assert(fc.property(claim, claim, claim, (a, b, c) => {
    assert.deepEqual(join(a, join(b, c)), join(join(a, b), c));
    assert.equal(compareClaims(join(a, b), join(b, a)), 0);
    assert.deepEqual(join(a, a), a);
  }));
});

Deno.test("refutingIncarnation() wins over any accusation", async () => {
  await fc.assert(fc.property(claim, fc.nat(5), (accused, own) => {
    const incarnation = refutingIncarnation(own, accused.incarnation);
    assert.ok(compareClaims({ status: "alive", incarnation }, accused) > 0);
  }));
});

const MOVES = [
  { status: "alive", goneForMs: 99_999, verdict: "conflict" },
  { status: "suspect", goneForMs: 99_999, verdict: "conflict" },
  { status: "dead", goneForMs: 29_999, verdict: "conflict" },
  { status: "dead", goneForMs: 30_000, verdict: "move" },
  { status: "left", goneForMs: 0, verdict: "move" },
] as const;

for (const { status, goneForMs, verdict } of MOVES) {
  Deno.test(`resolveTakeover() returns "${verdict}" for a member that has been ${status} for ${goneForMs} ms`, () => {
    const known = { status, incarnation: 1, deadSinceMs: 0 };
    const options = { nowMs: goneForMs, reclaimMs: 30_000 };
    assert.equal(resolveTakeover(known, options), verdict);
  });
}

Deno.test("receive() produces the same member table for any order of claims", async () => {
  const scenario = fc.record({
    claims: fc.array(
      fc.record({ node: fc.constantFrom("b", "c", "d"), claim }),
      { minLength: 1, maxLength: 12 },
    ),
    seed: fc.nat(),
  });
  await fc.assert(fc.property(scenario, ({ claims, seed }) => {
    const first = tableAfter(claims);
    const random = new SeededRandom(seed);
    const shuffled = claims
      .map((claim) => ({ claim, key: random.nextU32() }))
      .sort((a, b) => a.key - b.key).map(({ claim }) => claim);
    assert.deepEqual(tableAfter(shuffled), first);
    // Duplicate claims have no effect.
    assert.deepEqual(tableAfter([...shuffled, ...claims]), first);
  }));
});

function tableAfter(
  claims: readonly { readonly node: string; readonly claim: Claim }[],
): string[] {
  const script = new ScriptedNode("a");
  for (const node of ["b", "c", "d"]) {
    script.receiveClaim(node, { status: "alive", incarnation: 0 });
  }
  for (const { node, claim } of claims) script.receiveClaim(node, claim);
  return script.swimTable();
}
