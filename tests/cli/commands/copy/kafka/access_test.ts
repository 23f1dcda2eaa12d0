/** Tests the copy of ACLs and quotas to a secured agent, from a source with fixed responses. */
import assert from "node:assert/strict";
import { copyAccess } from "../../../../../cli/commands/copy/kafka/access.ts";
import { parseAcl, withSecuredTarget } from "./sides.ts";

const [ALL, READ, WRITE, DESCRIBE] = [2, 3, 4, 8];

function copy(target, { acls = [], quotas = [], isDryRun = false }) {
  const response = {
    errorCode: 0,
    resources: acls.map(parseAcl).map((acl) => ({ ...acl, acls: [acl] })),
    results: [],
    entries: quotas.map(([entityName, value]) => ({
      entity: [{ entityType: "user", entityName }],
      values: [{ key: "producer_byte_rate", value }],
    })),
  };
  const source = { send: () => Promise.resolve(response) };
  return copyAccess({ source, target }, { acls: true, quotas: true, isDryRun });
}

Deno.test("copyAccess() never widens a rule", (t) =>
  withSecuredTarget(async (root) => {
    const allow = `ALLOW User:bob ${READ} 2:orders`;
    for (
      const [denial, isRestricted] of [
        [`User:bob ${READ} 2:orders from 10.0.0.1`, true],
        [`User:* ${ALL} 2:* from 10.0.0.1`, true],
        [`User:bob ${DESCRIBE} 2:ord* from 10.0.0.1`, true],
        [`User:OU=x,CN=bob,O=y ${READ} 2:orders`, true],
        [`Group:staff ${READ} 2:orders`, true],
        [`User:eve ${READ} 2:orders from 10.0.0.1`, false],
        [`User:bob ${WRITE} 2:orders from 10.0.0.1`, false],
        [`User:bob ${READ} 2:orders-* from 10.0.0.1`, false],
        [`User:bob ${READ} 3:orders from 10.0.0.1`, false],
      ]
    ) {
      await t.step(`DENY ${denial}`, async () => {
        const { changes } = await copy(root, {
          acls: [allow, `DENY ${denial}`],
          isDryRun: true,
        });
        assert.deepEqual(
          changes,
          isRestricted ? [] : ["allow bob consume:orders"],
        );
      });
    }
    await t.step(
      "a denial that the target rejects takes its grants with it",
      async () => {
        const acls = [
          `ALLOW User:bob ${DESCRIBE} 4:kafka-cluster`,
          `DENY User:* ${ALL} 4:kafka-cluster`,
          `DENY User:eve ${READ} 2:orders`,
        ];
        assert.deepEqual((await copy(root, { acls })).changes, [
          "deny eve consume:orders",
        ]);
      },
    );
    await t.step("the target's own subjects get nothing", async () => {
      const acls = ["root", "peer", "nobody", "operator"].map((name) =>
        `ALLOW User:${name} ${WRITE} 2:x`
      );
      const { changes, problems } = await copy(root, {
        acls,
        quotas: [["root", 5]],
      });
      assert.deepEqual(changes, []);
      assert.equal(
        problems.filter(({ message }) =>
          /default certificate or an administrator/.test(message)
        )
          .length,
        5,
      );
    });
    await t.step(
      "a second run changes nothing, even for an administrator",
      async () => {
        const acls = [`ALLOW User:ops ${ALL} 4:kafka-cluster`];
        assert.deepEqual((await copy(root, { acls })).changes, [
          "allow ops all:cluster",
        ]);
        const more = [...acls, `ALLOW User:ops ${READ} 2:x`];
        assert.deepEqual((await copy(root, { acls: more })).changes, [
          "allow ops consume:x",
        ]);
        assert.deepEqual((await copy(root, { acls: more })).changes, []);
      },
    );
    await t.step("quotas are only lowered", async () => {
      for (const [subject, max] of [["*", 2e6], ["a", 100], ["b", 100]]) {
        await root.access.put({
          kind: "quota",
          subject,
          resource: "produce-bytes",
          max,
        });
      }
      const quotas = [
        ["a", 200],
        ["b", 50.5],
        ["c", 3e6],
        ["d", 7],
        [null, 4e6],
      ];
      assert.deepEqual((await copy(root, { quotas })).changes, [
        "quota b produce-bytes=50",
        "quota d produce-bytes=7",
      ]);
      assert.deepEqual((await copy(root, { quotas })).changes, []);
    });
  }));
