/** Scenarios for fetch sessions (KIP-227). */
import { encodeBatch } from "../batches.ts";
import type { Message } from "../codec.ts";
import { HANG_TIMEOUT_MS as timeoutMs } from "../connection.ts";
import type { Scenario, SendOptions, Session } from "../session.ts";
import { fetchRequest, produceRequest } from "./requests.ts";

/** The scenarios for fetch sessions. */
export const FETCH_SESSION_SCENARIOS: readonly Scenario[] = [{
  name: "fetch sessions",
  apis: ["Fetch"],
  async run(session) {
    if (session.version("Fetch") < 7) return;
    await session.createTopic("$t", 3);
    await checkEpochs(session);
    await checkChanges(session);
  },
}];

/** Returns the fields that set the offsets of partitions. */
function seek(offsets: Record<number, number>, topic = "$t"): Message {
  return fetchRequest(
    topic,
    Object.entries(offsets).map(([partition, fetchOffset]) => (
      { partition: Number(partition), fetchOffset }
    )),
  );
}

function forget(partitions: number[], topic = "$t"): Message {
  return { forgottenTopicsData: { topic, topicId: topic, partitions } };
}

/** Starts a fetch session, and returns a function that checks its next request. */
async function open(
  session: Session,
  title: string,
  fields = seek({ 0: 0, 1: 0, 2: 0 }),
) {
  const { sessionId } = await session.check("Fetch", title, {
    ...fields,
    sessionEpoch: 0,
  });
  let sessionEpoch = 1;
  return async (name: string, fields = {}, options?: SendOptions) => {
    const request = { sessionId, sessionEpoch, ...fields };
    const { errorCode } = await session.check(
      "Fetch",
      `${title}, ${name}`,
      request,
      options,
    );
    if (errorCode === 0 && request.sessionEpoch > 0) sessionEpoch += 1;
  };
}

async function checkEpochs(session: Session): Promise<void> {
  let check = await open(session, "session");
  await check("first epoch");
  await check("repeated epoch", { sessionEpoch: 1 });
  await check("skipped epoch", { sessionEpoch: 3 });
  await check(
    "other kind of topic name",
    {},
    { version: session.version("Fetch") < 13 ? 13 : 12 },
  );
  await check("unrelated fetch", { sessionId: 0, sessionEpoch: -1 });
  await check("after errors");
  using connection = session.connect();
  await check("other connection", {}, { connection });
  const endings = {
    closed: { ...seek({ 0: 0 }), sessionEpoch: -1 },
    replaced: { ...seek({ 0: 0 }), sessionEpoch: 0 },
    emptied: forget([0, 1, 2]),
  };
  for (const [name, fields] of Object.entries(endings)) {
    check = await open(session, `${name} session`);
    await check("last request", fields);
    await check("afterwards");
  }
  check = await open(session, "session without topics", {});
  await check("first partition", seek({ 0: 0 }));
}

async function checkChanges(session: Session): Promise<void> {
  const produce = (index: number) =>
    session.send(
      "Produce",
      produceRequest("$t", { index, records: encodeBatch([{ timestamp: 1 }]) }),
    );
  const check = await open(session, "changing session");
  await produce(1);
  await check("new record");
  await check("offset not advanced");
  await check("offset advanced", seek({ 1: 1 }));
  await session.send("DeleteRecords", {
    timeoutMs,
    topics: { name: "$t", partitions: { partitionIndex: 1, offset: 1 } },
  });
  await check("trim");
  await check("out of range", seek({ 1: 0 }));
  await check("still out of range");
  await check("in range again", seek({ 1: 1 }));
  await check("unknown topic", seek({ 0: 0 }, "$none"));
  await check("still unknown");
  await check("unknown topic forgotten", forget([0, 9], "$none"));
  await check("set and forgotten", { ...seek({ 1: 0 }), ...forget([1]) });
  await check("added again", seek({ 1: 1 }));
  for (const index of [0, 2, 1]) await produce(index);
  for (let turn = 0; turn < 4; turn++) {
    await check(`turn ${turn} under a size limit`, { maxBytes: 1 });
  }
}
