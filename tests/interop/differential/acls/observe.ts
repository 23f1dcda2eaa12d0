/** Runs the tables of ACLs against one broker. */
import assert from "node:assert/strict";
import type { Message } from "../codec.ts";
import { type Connection, HANG_TIMEOUT_MS } from "../connection.ts";
import { mapLeaves } from "../normalize.ts";
import { commitRequest } from "../scenarios/requests.ts";
import { listCodes, Session, type Target } from "../session.ts";
import {
  ACL_SETS,
  EVERY_ACL,
  FILTERED_ACLS,
  FILTERS,
  formatBinding,
  OPERATIONS,
  parseBinding,
  parseFilter,
} from "./bindings.ts";
import { listRequests, SHARE_RESET } from "./requests.ts";

/** The outcome of a request under a set of ACLs. */
export interface Decision {
  readonly set: string;
  readonly request: string;
  /** "allowed", "hidden", the type of the resource that was denied, or an unexpected error. */
  readonly outcome: string;
}

/** The authorization errors. */
const DENIALS: Readonly<Record<number, string>> = {
  29: "topic",
  30: "group",
  31: "cluster",
  53: "transaction",
};
/** The errors of authorized requests, which name a missing member, for example. */
const EXPECTED_CODES = [3, 25, 68, 69, 84, 91];

/** Sends the requests on `connection` under each set of ACLs. `target` is a super user's. */
export async function observeDecisions(
  target: Target,
  connection: Connection,
): Promise<Decision[]> {
  const decisions: Decision[] = [];
  for (const { name: set, type = "", acls } of ACL_SETS) {
    await using session = new Session(target, 0);
    await session.start();
    await session.createTopic("$t", 2);
    await mustSend(
      session,
      "OffsetCommit",
      commitRequest(
        { groupId: "$g" },
        { partitionIndex: 1, committedMetadata: "stored" },
      ),
    );
    // Kafka's coordinator may not know the new topic yet.
    await mustSend(session, "AlterShareGroupOffsets", SHARE_RESET, {
      isDone: (response) => !listCodes(response).includes(3),
    });
    const producer = await mustSend(session, "InitProducerId", {
      transactionalId: "$x",
      transactionTimeoutMs: HANG_TIMEOUT_MS,
    });
    await mustSend(session, "AddOffsetsToTxn", {
      transactionalId: "$x",
      producerId: producer.producerId,
      producerEpoch: producer.producerEpoch,
      groupId: "$g",
    });
    await createAcls(session, acls);
    // proglog closes a connection that is older than the latest one of its producer.
    connection[Symbol.dispose]();
    for (const [request, types, body, listed] of listRequests(producer)) {
      if (!types.includes(type)) continue;
      const response = await session.send(request.split(" ")[0]!, body, {
        connection,
      });
      decisions.push({ set, request, outcome: toOutcome(response, listed) });
      for (const [operation, outcome] of listOperations(response)) {
        decisions.push({
          set,
          request: `${request} reports ${operation}`,
          outcome,
        });
      }
    }
    await mustSend(session, "DeleteAcls", { filters: parseFilter(EVERY_ACL) });
    await session.awaitMetadata();
  }
  return decisions;
}

/** Returns the bindings that each filter describes, deletes and leaves. */
export async function observeFilters(target: Target): Promise<Message[]> {
  const results = [];
  await using session = new Session(target, 0);
  for (const [index, text] of FILTERS.entries()) {
    const options = { version: 1 + index % 3 };
    const describe = async (text: string) => {
      const { resources } = await mustSend(
        session,
        "DescribeAcls",
        parseFilter(text),
        options,
      );
      return resources.flatMap((resource: Message) =>
        resource.acls.map((acl: Message) =>
          formatBinding({ ...resource, ...acl })
        )
      ).sort();
    };
    // Most of the bindings exist already, and the request repeats one.
    await createAcls(session, [...FILTERED_ACLS, FILTERED_ACLS[0]!]);
    const described = await describe(text);
    const { filterResults } = await mustSend(session, "DeleteAcls", {
      filters: [text, text].map(parseFilter),
    }, options);
    const deleted = filterResults.map(({ matchingAcls }: Message) =>
      matchingAcls.map(formatBinding).sort()
    );
    await session.awaitMetadata();
    results.push({ text, described, deleted, left: await describe(EVERY_ACL) });
  }
  return results;
}

async function createAcls(
  session: Session,
  acls: readonly string[],
): Promise<void> {
  await mustSend(session, "CreateAcls", { creations: acls.map(parseBinding) });
  await session.awaitMetadata();
}

async function mustSend(
  session: Session,
  ...request: Parameters<Session["send"]>
): Promise<Message> {
  const response = await session.send(...request);
  assert.deepEqual(
    listCodes(response),
    [],
    Deno.inspect({ request, response }, { depth: 9 }),
  );
  return response;
}

function toOutcome(response: Message, listed: string | undefined): string {
  const codes = new Set<number>();
  let isListed = listed === undefined;
  mapLeaves(response, (value, field) => {
    if (/^(partitionE|e)rrorCode$/.test(field) && value !== 0) codes.add(value);
    isListed ||= value === listed;
  });
  return [...codes].filter((code) => !EXPECTED_CODES.includes(code))
    .map((code) => DENIALS[code] ?? `error ${code}`).join() ||
    (isListed ? "allowed" : "hidden");
}

/** Returns the outcome of each operation according to the authorized operations of a response. */
function listOperations(response: Message): [string, string][] {
  let bits = -1;
  mapLeaves(response, (value, field) => {
    if (/uthorizedOperations$/.test(field)) bits = Math.max(bits, value);
  });
  if (bits < 0 || listCodes(response).length > 0) return [];
  return OPERATIONS.map((
    name,
    bit,
  ) => [name, bits & 1 << bit ? "allowed" : "hidden"]);
}
