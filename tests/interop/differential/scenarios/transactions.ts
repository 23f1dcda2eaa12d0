/**
 * Scenarios for transactions. Kafka's markers take offsets and proglog has none.
 * The scenario "markers" compares that difference. The others remove the markers
 * and renumber the offsets, so that they can compare all offsets exactly.
 */
import { ATTRIBUTE, encodeBatch } from "../batches.ts";
import type { Message } from "../codec.ts";
import { mapLeaves } from "../normalize.ts";
import { listCodes, onlyOwn, type Scenario, type Session } from "../session.ts";
import {
  commitRequest,
  describeFields,
  fetchRequest,
  listOffsetsRequest,
  offsetFetchRequest,
  produceRequest,
} from "./requests.ts";

const APIS = [
  "InitProducerId",
  "AddPartitionsToTxn",
  "AddOffsetsToTxn",
  "TxnOffsetCommit",
  "EndTxn",
  "DescribeTransactions",
  "ListTransactions",
];

/** The scenarios for transactions. */
export const TRANSACTION_SCENARIOS: readonly Scenario[] = [
  { name: "transaction states", apis: APIS, run: transactionStates },
  { name: "timeout", apis: APIS, run: timeout },
  { name: "fencing", apis: APIS, run: fencing },
  { name: "producer validation", apis: APIS, run: validation },
  {
    name: "markers",
    apis: ["Fetch", "ListOffsets", "DescribeProducers"],
    dependsOnDefaults: true,
    run: markers,
  },
  {
    name: "random transactions",
    apis: APIS,
    dependsOnDefaults: true,
    run: randomTransactions,
  },
];

const OFFSET_FIELDS = [
  "offset",
  "baseOffset",
  "highWatermark",
  "lastStableOffset",
];
const transactionalId = "$x";

/** A transactional producer that writes to the topic "$t" and the group "$g". */
export class Producer {
  identity: Message = { transactionalId };
  readonly #session: Session;
  #sequence = 0;

  constructor(session: Session) {
    this.#session = session;
  }

  async init(name: string, fields: Message = {}): Promise<void> {
    const request = {
      transactionalId,
      transactionTimeoutMs: 600_000,
      ...fields,
    };
    const { errorCode, producerId, producerEpoch } = await this.#session.check(
      "InitProducerId",
      name,
      request,
    );
    if (errorCode !== 0) return;
    this.identity = {
      transactionalId: request.transactionalId,
      producerId,
      producerEpoch,
    };
    this.#sequence = 0;
  }

  addPartitions(name: string, change = {}, partitions = [0]): Promise<Message> {
    const sender = { ...this.identity, ...change };
    return this.#session.check("AddPartitionsToTxn", name, {
      v3AndBelowTransactionalId: sender.transactionalId,
      v3AndBelowProducerId: sender.producerId,
      v3AndBelowProducerEpoch: sender.producerEpoch,
      v3AndBelowTopics: { name: "$t", partitions },
    });
  }

  addOffsets(name: string, change = {}): Promise<Message> {
    return this.#session.check("AddOffsetsToTxn", name, {
      ...this.identity,
      groupId: "$g",
      ...change,
    });
  }

  commitOffset(name: string, change = {}, partition = {}): Promise<Message> {
    return this.#session.check(
      "TxnOffsetCommit",
      name,
      commitRequest({ ...this.identity, groupId: "$g", ...change }, partition),
    );
  }

  async produce(name: string, header = {}, index = 0): Promise<void> {
    const records = encodeBatch([{ value: name }], {
      ...this.identity,
      attributes: ATTRIBUTE.transactional,
      baseSequence: this.#sequence,
      ...header,
    });
    const response = await checkWithoutMarkers(
      this.#session,
      "Produce",
      name,
      produceRequest("$t", { index, records }, { transactionalId }),
    );
    if (listCodes(response).length === 0) this.#sequence++;
  }

  /** Ends the transaction, and waits until its markers are written. */
  async end(
    name: string,
    outcome: "commit" | "abort",
    change = {},
  ): Promise<void> {
    await this.#session.check("EndTxn", name, {
      ...this.identity,
      committed: outcome === "commit",
      ...change,
    });
    await this.#session.until(
      "DescribeTransactions",
      { transactionalIds: transactionalId },
      ({ transactionStates }) =>
        !transactionStates[0].transactionState.startsWith("Prepare"),
    );
  }
}

/** Checks a request for partition 0 of "$t", as if markers took no offsets. */
async function checkWithoutMarkers(
  session: Session,
  api: string,
  name: string,
  request: Message,
): Promise<Message> {
  const { responses } = await session.send("Fetch", fetchRequest("$t", {}));
  // proglog sends a control batch in place of aborted records, with the timestamp 0.
  const markers = responses[0].partitions[0].records.filter((
    { isControl, timestamp }: Message,
  ) => isControl && timestamp > 0);
  return await session.check(api, name, request, {
    adjust(response) {
      if (api === "Fetch") dropAborted(response.responses[0].partitions[0]);
      Object.assign(
        response,
        mapLeaves(
          response,
          (value, field) =>
            OFFSET_FIELDS.includes(field)
              ? value -
                markers.filter(({ offset }: Message) => offset < value).length
              : value,
        ),
      );
    },
  });
}

/** Reduces the records of one producer to what a `read_committed` consumer returns. */
function dropAborted(partition: Message): void {
  const starts =
    partition.abortedTransactions?.splice(0).map(({ firstOffset }: Message) =>
      firstOffset
    ) ?? [];
  let isAborted = false;
  partition.records = partition.records.filter(
    ({ offset, isControl }: Message) => {
      isAborted = !isControl && (isAborted || starts.includes(offset));
      return !isControl && !isAborted;
    },
  ).map(({ producer: _, ...record }: Message) => record);
}

async function probe(session: Session, name: string): Promise<void> {
  await session.check("DescribeTransactions", name, {
    transactionalIds: [transactionalId, "$no"],
  });
  await session.check(
    "ListTransactions",
    name,
    {},
    onlyOwn("transactionStates", "transactionalId"),
  );
  await checkWithoutMarkers(
    session,
    "Fetch",
    name,
    fetchRequest("$t", {}, { isolationLevel: 1 }),
  );
  await checkWithoutMarkers(
    session,
    "ListOffsets",
    name,
    listOffsetsRequest("$t", { timestamp: -1 }, { isolationLevel: 1 }),
  );
  for (const requireStable of [false, true]) {
    await session.check(
      "OffsetFetch",
      `${name}, requireStable=${requireStable}`,
      { ...offsetFetchRequest("$g"), requireStable },
    );
  }
}

async function startProducer(session: Session): Promise<Producer> {
  await session.createTopic("$t", 2);
  const producer = new Producer(session);
  await producer.init("first");
  return producer;
}

async function transactionStates(session: Session): Promise<void> {
  const producer = await startProducer(session);
  await probe(session, "no transaction");
  await producer.end("commit without a transaction", "commit");
  await producer.end("abort without a transaction", "abort");
  await producer.produce("no transaction");
  await producer.commitOffset("no transaction");
  await producer.addPartitions("unknown partition", {}, [0, 9]);
  await producer.addPartitions("first");
  await producer.produce("in a transaction");
  await producer.produce("partition not added", { baseSequence: 0 }, 1);
  await producer.produce("sequence gap in a transaction", { baseSequence: 5 });
  await producer.commitOffset("group not added");
  await producer.addOffsets("first");
  await producer.commitOffset(
    "first",
    {},
    { committedMetadata: "m", committedLeaderEpoch: 7 },
  );
  await producer.commitOffset("unknown member", {
    memberId: "m",
    generationIdOrMemberEpoch: 3,
  });
  await producer.commitOffset("unknown partition", {}, { partitionIndex: 9 });
  await producer.commitOffset(
    "metadata of 4097 bytes",
    {},
    { committedMetadata: "m".repeat(4097) },
  );
  await probe(session, "open transaction");
  for (
    const filter of [
      { stateFilters: ["Ongoing", "unknown"] },
      { stateFilters: "Empty" },
      { producerIdFilters: 987654321 },
      { durationFilter: 3_600_000 },
      { transactionalIdPattern: ".*x" },
      { transactionalIdPattern: "x" },
      { transactionalIdPattern: "(" },
    ]
  ) {
    await session.check(
      "ListTransactions",
      describeFields(filter),
      filter,
      onlyOwn("transactionStates", "transactionalId"),
    );
  }
  await producer.end("commit", "commit");
  await probe(session, "committed transaction");
  await producer.end("retry of a commit", "commit");
  await producer.end("abort after a commit", "abort");
  await producer.addPartitions("second");
  await producer.produce("second transaction");
  await producer.end("abort", "abort");
  await probe(session, "aborted transaction");
  await producer.end("commit after an abort", "commit");
  await producer.addPartitions("third");
  await producer.produce("third transaction");
  await producer.produce("plain batch in a transaction", { attributes: 0 });
}

async function fencing(session: Session): Promise<void> {
  const producer = await startProducer(session);
  const first = producer.identity;
  await producer.init("epoch bump", first);
  await producer.init("retry of an epoch bump", first);
  await producer.addPartitions("before the takeover");
  await producer.produce("before the takeover");
  const sendAll = async (name: string, change: Message) => {
    await producer.addPartitions(name, change);
    await producer.addOffsets(name, change);
    await producer.commitOffset(name, change);
    await producer.end(name, "commit", change);
  };
  for (
    const change of [
      { producerEpoch: 9 },
      { producerId: 987654321 },
      { transactionalId: "$no" },
      { transactionalId: "" },
    ]
  ) await sendAll(describeFields(change), change);
  await new Producer(session).init("takeover");
  await producer.produce("fenced");
  await sendAll("fenced", {});
  if (session.version("InitProducerId") >= 3) {
    await producer.init("fenced", producer.identity);
  }
}

async function timeout(session: Session): Promise<void> {
  await session.createTopic("$t");
  const producer = new Producer(session);
  await producer.init("short timeout", { transactionTimeoutMs: 1 });
  await producer.addPartitions("short timeout");
  await session.until(
    "DescribeTransactions",
    { transactionalIds: transactionalId },
    ({ transactionStates }) =>
      transactionStates[0].transactionState === "CompleteAbort",
  );
  const name = "after a timeout";
  await producer.produce(name);
  await producer.addPartitions(name);
  await producer.addOffsets(name);
  await producer.commitOffset(name);
  await producer.end(`commit ${name}`, "commit");
  await producer.end(`abort ${name}`, "abort");
  await producer.init(name, producer.identity);
}

async function validation(session: Session): Promise<void> {
  const producer = new Producer(session);
  const cases = [
    { transactionalId: "" },
    { transactionalId: "$ é/:" },
    { transactionTimeoutMs: 0 },
    { transactionTimeoutMs: 2 ** 31 - 1 },
    { producerId: 5 },
    { producerEpoch: 5 },
    { producerId: 987654321, producerEpoch: 5 },
  ];
  for (const [index, fields] of cases.entries()) {
    await producer.init(describeFields(fields), {
      transactionalId: `$x${index}`,
      ...fields,
    });
  }
  await producer.init("long transactional ID", {
    transactionalId: "$" + "x".repeat(300),
  });
}

async function markers(session: Session): Promise<void> {
  const producer = await startProducer(session);
  const read = async (state: string) => {
    for (
      const [isolationLevel, level] of ["read_uncommitted", "read_committed"]
        .entries()
    ) {
      const name = `${level} ${state}`;
      await session.check(
        "Fetch",
        name,
        fetchRequest("$t", {}, { isolationLevel }),
      );
      for (const timestamp of [-1, 0]) {
        await session.check(
          "ListOffsets",
          `${name}, time ${timestamp}`,
          listOffsetsRequest("$t", { timestamp }, { isolationLevel }),
        );
      }
    }
  };
  await producer.addPartitions("first");
  await producer.produce("in a transaction");
  await read("during a transaction");
  await session.check(
    "Fetch",
    "at the end of an open transaction",
    fetchRequest("$t", { fetchOffset: 1 }),
  );
  if (session.round === 0) {
    await session.check("DescribeProducers", "open transaction", {
      topics: { name: "$t", partitionIndexes: 0 },
    });
  }
  await producer.end("abort", "abort");
  await read("after an abort");
}

async function randomTransactions(session: Session): Promise<void> {
  const producer = await startProducer(session);
  for (let step = 0; step < 30; step++) {
    const name = `random step ${step}`;
    const change = session.pick({}, {}, {}, {}, { producerEpoch: 99 });
    await session.pick(
      async () => {
        await producer.addPartitions(name, change);
        await producer.produce(name);
      },
      () => producer.produce(name),
      async () => {
        await producer.addOffsets(name);
        await producer.commitOffset(name, change, {
          partitionIndex: session.pick(0, 1),
          committedOffset: step,
        });
      },
      () => producer.end(name, session.pick("commit", "abort"), change),
      () => probe(session, name),
    )();
  }
}
