/** Tests the console's cache of decisions, and the notes that it derives from them. */
import assert from "node:assert/strict";
import { setImmediate } from "node:timers/promises";
import {
  type Decision,
  DecisionCache,
  REFRESHED_MAX,
} from "../../../cli/console/ui/decision_cache.ts";
import { toVerdict } from "../../../cli/console/ui/guard.ts";
import { NEEDS } from "../../../cli/console/ui/needs.ts";

const toQuestion = (log: string) => NEEDS.read({ log })[0]!.question;

Deno.test("DecisionCache follows a grant and a revocation, and keeps its decision in an outage", async () => {
  let respond = () => Promise.resolve({ isAllowed: false });
  const cache = new DecisionCache(() => respond());
  const question = toQuestion("orders");
  const seen: boolean[] = [];
  cache.watch(question, () => seen.push(cache.get(question)!.isAllowed));
  assert.equal(cache.get(question), undefined);
  await setImmediate();
  for (const isAllowed of [false, true, false]) {
    respond = () => Promise.resolve({ isAllowed });
    await cache.refresh();
  }
  respond = () => Promise.reject(new Error("no leader"));
  await cache.refresh();
  assert.deepEqual(seen, [false, true, false]);
});

Deno.test("DecisionCache.refresh() renews a bounded number in turn, and drops unwatched ones", async () => {
  const asked: string[] = [];
  const cache = new DecisionCache(({ resource }) => {
    asked.push(resource.name);
    return Promise.resolve({ isAllowed: true });
  });
  const names = Array.from({ length: 2 * REFRESHED_MAX }, (_, n) => `t${n}`);
  const stops = names.map((name) => cache.watch(toQuestion(name), () => {}));
  cache.watch(toQuestion("t1"), () => {});
  assert.deepEqual(asked.splice(0), names);
  await cache.refresh();
  assert.equal(asked.length, REFRESHED_MAX);
  await cache.refresh();
  assert.deepEqual(asked.splice(0), names);
  for (const stop of stops) stop();
  await cache.refresh();
  assert.deepEqual(asked, ["t1"]);
  assert.equal(cache.get(toQuestion("t0")), undefined);
});

Deno.test("toVerdict() names the grants for the whole topic, or the denial that overrides them", () => {
  const queue = { log: "mail/2", topic: "mail", name: "workers" };
  const decide = (decision?: Decision) =>
    toVerdict(NEEDS.correctOpenJob(queue), () => decision);
  assert.equal(decide().kind, "pending");
  assert.equal(decide({ isAllowed: true }).kind, "allowed");
  assert.equal(
    decide({ isAllowed: false }).note,
    "Needs `produce:mail` and `admin:queue:mail:workers`",
  );
  assert.equal(
    decide({ isAllowed: false, denial: "deny bob all:mail" }).note,
    "Denied by the rule `deny bob all:mail`",
  );
});
