/** Tests that accepting the loss of an access command undoes no other one. */
import assert from "node:assert/strict";
import { encodeAccessCommand } from "../../../../core/cluster/access/access_state.ts";
import { offset } from "../../../../core/ids.ts";
import { TestBroker } from "../../../net/gateway/kafka/support/partition_world.ts";
import {
  create,
  grant,
  put,
  remove,
  token,
  user,
} from "../../cluster/access/entries.ts";
import { flipEntry } from "../support/damage.ts";
import { ReplicaWorld } from "../support/replica_world.ts";

const ROLE = { kind: "role", name: "r" } as const;
const DENIAL = grant("", "x", { principal: ROLE, effect: "deny" });
/** The second command is lost, and the later ones depend on it. */
const COMMANDS = [
  put(token("a", 1), token("b", 2), user("old"), grant("old", "x")),
  [...put(ROLE, user("new")), ...remove(token("a", 1), user("old"))],
  create(user("old")),
  [...put(DENIAL), ...remove(user("new"), token("b", 2))],
];

for (const isApplied of [true, false]) {
  Deno.test(`LossCorrector ${isApplied ? "keeps an applied" : "warns of a lost"} revocation, and keeps later ones`, async () => {
    const world = await ReplicaWorld.create(["n"], {
      segmentBytesMax: 100,
      packs: false,
    });
    const node = world.node("n");
    const broker = new TestBroker(world, node);
    const indexes: number[] = [];
    for (const [revision, changes] of COMMANDS.entries()) {
      await world.produce(node, ["record"]);
      assert(
        (await broker.settled(
          node.replica.execute(encodeAccessCommand({ revision, changes })),
        )).ok,
      );
      indexes.push(node.replica.status().lastIndex);
    }
    const restart = async (): Promise<void> => {
      await world.stop("n");
      node.disk.remove("/data/default/checkpoint");
      await world.open("n");
    };
    await world.time.run(1_100);
    flipEntry(node.disk, indexes[1]);
    if (!isApplied) await restart();
    assert.equal(node.replica.sections.isSuspended, !isApplied);
    await broker.settled(node.replica.trim(offset(3)));
    await world.time.run(1_100);
    assert.equal(
      /a revocation may be lost/.test(node.warnings.join()),
      !isApplied,
    );
    await restart();
    const { access, isSuspended } = node.replica.sections;
    assert.deepEqual([isSuspended, access.revision], [false, COMMANDS.length]);
    assert.equal(access.find(token("a", 1)).isRevoked, isApplied);
    assert(access.find(token("b", 2)).isRevoked);
    assert.equal(access.findUser("new").state, "deleted");
    assert.deepEqual(Array.from(access.scan("grant"), ([entry]) => entry), [
      DENIAL,
    ]);
    await world.stopAll();
  });
}
