/** Tests that a credential that ends during a Kafka request never looks like a denial. */
import assert from "node:assert/strict";
import { ProglogError } from "../../../../core/errors.ts";
import type { AccessNode } from "./cluster.ts";
import { KAFKA_OPERATIONS } from "./kafka_operations.ts";
import { startCluster } from "./operation.ts";

/** Returns a node at which a client's credential passes `validChecks` checks, and then ends. */
function withEndingCredential(node: AccessNode, validChecks: number) {
  let checks = 0;
  return {
    group: node.group,
    hasEnded: () => checks > validChecks,
    openKafkaSession(subject) {
      const session = node.openKafkaSession(subject);
      session.caller.verify = () => {
        if (++checks <= validChecks) return;
        throw new ProglogError("unauthenticated", "The password was changed");
      };
      return session;
    },
  };
}

Deno.test("a Kafka request gets no response if any check finds that its credential has ended", async () => {
  const answered: string[] = [];
  for (const [setup, rows] of Map.groupBy(KAFKA_OPERATIONS, (it) => it.setup)) {
    const cluster = await startCluster(setup);
    for (const { request: { route, forms: [form] } } of rows) {
      for (let validChecks = 1;; validChecks++) {
        const node = withEndingCredential(cluster.leader, validChecks);
        const { status } = await cluster.settled(form.send(node, "alice"));
        if (!node.hasEnded()) break;
        if (status === "UNAUTHENTICATED") continue;
        answered.push(`${route} after ${validChecks} checks: ${status}`);
      }
    }
    await cluster.stop();
  }
  assert.deepEqual(answered, []);
});
