/** Tests which subjects a policy permits to use a transactional ID. */
import assert from "node:assert/strict";
import { MODEL_TEMPLATE } from "../../../../certs/acl_templates.ts";
import { Authorizer } from "../../../../net/auth/authorizer.ts";
import { TopicGuard } from "../../../../net/service/access/topic_guard.ts";
import { createTransactionPredicate } from "../../../../net/service/access/ownership.ts";
import { fakeGroup } from "../../../support/fake_cluster.ts";

const RESERVATION = "p, other, transaction:shop:*, create";

Deno.test("createTransactionPredicate() follows owners, grants and reservations", async () => {
  // Each row has the rules, and the IDs that alice may use.
  const cases = [
    [
      ["p, shop, *, produce", "p, shop, *, consume", "p, shop, *, create"],
      "new own",
    ],
    [["p, shop, group:*, *", "p, shop, t*, *", "p, shop, shop*, *"], "new own"],
    [
      ["p, shop, transaction:*, consume", "p, shop, transaction:shop, *"],
      "new own",
    ],
    [["p, shop, transaction:shop:*, create"], "new own"],
    [["p, shop, transaction:shop:*, produce"], "new own foreign"],
    [["p, shop, Transaction:shop:task 1, *"], "new own foreign"],
    [[RESERVATION], ""],
    [[RESERVATION, "p, shop, transaction:*, produce"], "own foreign"],
    [[RESERVATION, "p, shop, transaction:*, admin"], "new own foreign"],
    [[RESERVATION, "p, shop, *, admin"], "new own foreign"],
  ] as const;
  for (const [rules, expected] of cases) {
    const policy = [...rules, "g, alice, shop", "g, bob, shop"].join("\n");
    const guard = new TopicGuard(
      await Authorizer.create({ model: MODEL_TEMPLATE, policy }),
      fakeGroup(),
    );
    const mayUse = createTransactionPredicate(guard, { subject: "alice" });
    const permitted = Object.entries({
      new: undefined,
      own: "alice",
      foreign: "bob",
    })
      .filter(([, owner]) => mayUse({ id: "shop:task 1", owner }));
    assert.equal(permitted.map(([name]) => name).join(" "), expected, policy);
  }
});
