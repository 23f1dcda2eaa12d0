/** Tests the requests for schedules that the client cannot send. */
import assert from "node:assert/strict";
import { Queues } from "../../../../net/rpc/gen/proglog/v1/queues_pb.ts";
import { writeEntries } from "../../../../net/service/schedules/run_schedule.ts";
import {
  findRefusal,
  readAuthor,
} from "../../../../net/service/schedules/schedule_authors.ts";
import {
  readSchedule,
  toScheduleEntry,
} from "../../../../net/service/schedules/schedule_entries.ts";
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

Deno.test("PutSchedule accepts an ambiguous expression only if the schedule already has it", async () => {
  const cluster = await AccessCluster.start();
  const put = async (id, cron) => {
    const request = { topic: "default", id, schedule: { cron } };
    const { forms } = rpc(Queues.method.putSchedule, request);
    const form = forms.find(({ name }) => name === "application/json");
    return (await cluster.settled(form.send(cluster.leader, "bob"))).status;
  };
  const ambiguous = "0 10 * * ? *";
  assert.equal(await put("a", cron), "OK");
  assert.equal(await put("a", ambiguous), "INVALID_ARGUMENT");
  // No request can store this expression, but a data directory may hold it.
  const { group } = cluster.leader;
  const ref = { ownerId: group.replica.logs.findId("default"), id: "a" };
  const { definition, progress } = await cluster.settled(
    readSchedule(group.ledgers, ref, new AbortController().signal),
  );
  const schedule = { definition: { ...definition, cron: ambiguous }, progress };
  await cluster.settled(
    writeEntries(group, [], [toScheduleEntry(ref, schedule)]),
  );
  assert.equal(await put("a", ambiguous), "OK");
  assert.equal(await put("b", ambiguous), "INVALID_ARGUMENT");
  await cluster.stop();
});

Deno.test("readAuthor() does not credit an author with a stored schedule of another definition", async () => {
  const cluster = await AccessCluster.start();
  const request = { topic: "default", id: "a", schedule: { cron } };
  const { forms } = rpc(Queues.method.putSchedule, request);
  const form = forms.find(({ name }) => name === "application/json");
  await cluster.settled(form.send(cluster.leader, "bob"));
  const { group } = cluster.leader;
  const { signal } = new AbortController();
  const ref = { ownerId: group.replica.logs.findId("default"), id: "a" };
  const stored = await cluster.settled(
    readSchedule(group.ledgers, ref, signal),
  );
  const findAuthor = (schedule) =>
    cluster.settled(readAuthor(group.ledgers, { ...ref, ...schedule }, signal));
  assert.equal(await findAuthor(stored), "bob");
  const replaced = {
    ...stored,
    definition: { ...stored.definition, cron: "@hourly" },
  };
  await cluster.settled(
    writeEntries(group, [], [toScheduleEntry(ref, replaced)]),
  );
  assert.equal(await findAuthor(replaced), "");
  const refusal = await cluster.settled(
    findRefusal(group, { ...ref, ...replaced }, signal),
  );
  assert.equal(refusal, undefined);
  await cluster.stop();
});
