/** Tests the requests for schedules that the client cannot send. */
import assert from "node:assert/strict";
import { Queues } from "../../../../net/rpc/gen/proglog/v1/queues_pb.ts";
import { AccessCluster } from "../access/cluster.ts";
import { rpc } from "../access/requests.ts";

const cron = "@daily";

Deno.test("PutSchedule rejects a malformed request, and names the cause", async () => {
  const cluster = await AccessCluster.start();
  const cases = [
    [{}, /either schedule or delete/],
    [{ schedule: { cron }, delete: true }, /either schedule or delete/],
    [{ schedule: { cron }, id: "" }, /an ID has 1 to 200 bytes/],
    [{ schedule: {} }, /either cron or an interval/],
    [{ schedule: { cron, missed: 9 } }, /missed is unknown/],
    [{ schedule: { cron: `${"0,".repeat(130)}0 * * * *` } }, /255 bytes/],
    [{ schedule: { intervalMs: `${2n ** 63n}` } }, /10 years/],
    [
      { schedule: { cron, record: { timestampMs: `${2n ** 63n}` } } },
      /timestamp is out of range/,
    ],
  ];
  for (const [fields, message] of cases) {
    const request = { topic: "default", id: "a", ...fields };
    const { forms } = rpc(Queues.method.putSchedule, request);
    const form = forms.find(({ name }) => name === "application/json");
    const { status, body } = await cluster.settled(
      form.send(cluster.leader, "bob"),
    );
    assert.equal(status, "INVALID_ARGUMENT", body);
    assert.match(body, message);
  }
  await cluster.stop();
});
