/**
 * A client whose permission changes while it sends requests in every protocol.
 * Each decision must agree with a policy that was in effect, and a denied write
 * must never appear in the log.
 */
import { isProglogError } from "../../../../core/errors.ts";
import type { ProglogClient } from "../../../../net/client/client.ts";
import { KAFKA_ERROR } from "../../../../net/protocol/kafka/error_codes.ts";
import {
  DELETE_RECORDS,
  FETCH,
  PRODUCE,
} from "../../../../net/protocol/kafka/messages/records.ts";
import { OFFSET_FETCH } from "../../../../net/protocol/kafka/messages/offsets.ts";
import { CREATE_TOPICS } from "../../../../net/protocol/kafka/messages/topics.ts";
import { MAIN_TOPIC } from "../model/cluster_model.ts";
import type { LogModel } from "../model/log_model.ts";
import {
  type Grant,
  GRANTS,
  RESERVED_NAME,
  SHARED_NAME,
} from "../sim_policy.ts";
import { appendOverHttp, type HttpProtocol } from "./http_clients.ts";
import { sendHttp } from "./http_requests.ts";
import { toFetchRequest } from "./kafka_consumers.ts";
import { toProduceRequest } from "./kafka_producers.ts";
import { KafkaSession } from "./kafka_session.ts";
import { appendNatively } from "./native_clients.ts";
import type { Workload, WorkloadContext } from "./workload.ts";

const SUBJECT = "guest";
/** The probability that the operator changes the policy before a request. */
const CHANGE_CHANCE = 0.1;

/** Whether a request was allowed or denied, or undefined if it failed otherwise. */
type Decision = boolean | undefined;

/** The workload of the subject whose permission changes. */
export class Guest implements Workload {
  readonly name = "the guest";
  readonly pauseMaxMs = 1_000;
  readonly #context: WorkloadContext;
  readonly #client: ProglogClient;
  readonly #session: KafkaSession;
  /** The operations, each with the permissions that allow it according to the manual. */
  readonly #operations: readonly (readonly [
    name: string,
    needed: readonly Grant[],
    run: (log: LogModel) => Promise<Decision>,
  ])[] = [
    ["a native append", ["produce"], (log) => this.#append(log)],
    ["a stream append", ["produce"], (log) => this.#post(log, "stream")],
    ["a JSON append", ["produce"], (log) => this.#post(log, "json")],
    ["Produce", ["produce"], (log) => this.#produce(log)],
    ["a stream read", ["consume", "team"], (log) => this.#readStream(log)],
    ["Fetch", ["consume", "team"], (log) => this.#fetch(log)],
    ["a trim", ["admin"], (log) => this.#trim(log)],
    ["DeleteRecords", ["admin"], (log) => this.#deleteRecords(log)],
    ["a commit to a shared cursor", ["team"], () => this.#commit()],
    ["a group's description", ["team", "admin"], () => this.#describeGroup()],
    ["OffsetFetch", ["team", "admin"], () => this.#fetchOffsets()],
    ["a group's deletion", ["admin"], () => this.#deleteGroup()],
    ["a reserved queue", [], () => this.#createQueue()],
    ["a reserved partition", [], () => this.#createTopic()],
  ];

  constructor(context: WorkloadContext) {
    this.#context = context;
    this.#client = context.machine.createClient(SUBJECT);
    this.#session = new KafkaSession(context.machine, SUBJECT);
    // A run has few changes, so the guest would mostly have no permission.
    const { random, world } = context.machine;
    world.policy.grant(random.chance(0.4) ? "team" : random.pick(GRANTS));
  }

  async step(): Promise<boolean> {
    const { machine: { random, world }, model } = this.#context;
    if (random.chance(CHANGE_CHANCE)) world.policy.grant(random.pick(GRANTS));
    const [name, needed, run] = random.pick(this.#operations);
    const checkDecision = world.policy.begin(name, needed);
    const isAllowed = await run(random.pick(model.liveLogs));
    if (isAllowed === undefined) return false;
    world.countEvent(isAllowed ? "guest_allowed" : "guest_denied");
    checkDecision(isAllowed);
    return true;
  }

  close(): Promise<void> {
    this.#session.close();
    return this.#client.close();
  }

  async #append(log: LogModel): Promise<Decision> {
    const code = await appendNatively(this.#client, log.beginWrite("g"));
    return decide(code === undefined, code === "permission_denied");
  }

  async #post(log: LogModel, protocol: HttpProtocol): Promise<Decision> {
    const { machine } = this.#context;
    const options = { protocol, subject: SUBJECT };
    return decideHttp(
      await appendOverHttp(machine, log.beginHttpWrite("g"), options),
    );
  }

  async #produce(log: LogModel): Promise<Decision> {
    const write = log.beginWrite("g");
    const request = toProduceRequest(write);
    const response = await this.#session.request(PRODUCE, 9, request);
    const result = response?.topics[0].partitions[0];
    const isAllowed = this.#decideKafka(result);
    if (isAllowed === true) log.acknowledge(write, result!.baseOffset);
    if (isAllowed === false) log.reject(write);
    return isAllowed;
  }

  async #readStream({ name }: LogModel): Promise<Decision> {
    const response = await sendHttp(this.#context.machine, {
      subject: SUBJECT,
      method: "GET",
      path: `/v1/stream/${name}?offset=-1`,
    });
    return decideHttp(response?.status);
  }

  async #fetch(log: LogModel): Promise<Decision> {
    const request = toFetchRequest([[log, log.history.knownEnd]]);
    const response = await this.#session.request(FETCH, 12, request);
    return this.#decideKafka(response?.topics[0]?.partitions[0]);
  }

  #trim(log: LogModel): Promise<Decision> {
    return decideNative(
      this.#client.trim({ log: log.name, before: requestTrim(log) }),
    );
  }

  /** Commits to a cursor that "root" has created. */
  async #commit(): Promise<Decision> {
    const cursor = { cursor: SHARED_NAME };
    const { cursors } = this.#context.machine.client;
    if (!await decideNative(cursors.put(cursor))) return undefined;
    return decideNative(
      this.#client.cursors.commit({ ...cursor, nextOffset: 0 }),
    );
  }

  async #describeGroup(): Promise<Decision> {
    if (!await this.#createGroup()) return undefined;
    return decideNative(this.#client.groups.describe(SHARED_NAME));
  }

  async #deleteGroup(): Promise<Decision> {
    if (!await this.#createGroup()) return undefined;
    return decideNative(
      this.#client.groups.delete({ names: [SHARED_NAME] }, "dry_run"),
    );
  }

  async #fetchOffsets(): Promise<Decision> {
    if (!await this.#createGroup()) return undefined;
    const request = { groupId: SHARED_NAME, topics: null };
    return this.#decideKafka(
      await this.#session.request(OFFSET_FETCH, 7, request),
    );
  }

  /** Creates the shared group as "root", unless it exists. */
  #createGroup(): Promise<Decision> {
    const { groups } = this.#context.machine.client;
    return decideNative(
      groups.reset(SHARED_NAME, { topics: [MAIN_TOPIC], offset: 0 }),
    );
  }

  #createQueue(): Promise<Decision> {
    return decideNative(this.#client.queues.put({ queue: RESERVED_NAME }));
  }

  async #createTopic(): Promise<Decision> {
    const topics = [{ name: RESERVED_NAME, numPartitions: 2 }];
    const request = { topics, timeoutMs: 5_000, validateOnly: true };
    const response = await this.#session.request(CREATE_TOPICS, 5, request);
    return this.#decideKafka(response?.topics[0]);
  }

  async #deleteRecords(log: LogModel): Promise<Decision> {
    const request = toDeleteRecordsRequest(log, requestTrim(log));
    const response = await this.#session.request(DELETE_RECORDS, 2, request);
    return this.#decideKafka(response?.topics[0].partitions[0]);
  }

  #decideKafka(result: { errorCode: number } | undefined): Decision {
    const isAllowed = decide(
      result?.errorCode === KAFKA_ERROR.NONE,
      result?.errorCode === KAFKA_ERROR.TOPIC_AUTHORIZATION_FAILED ||
        result?.errorCode === KAFKA_ERROR.GROUP_AUTHORIZATION_FAILED,
    );
    if (isAllowed === undefined) this.#session.forgetLeader();
    return isAllowed;
  }
}

/** Returns the fields of a request that deletes the records before `offset`. */
export function toDeleteRecordsRequest(log: LogModel, offset: number) {
  const partitions = [{ partitionIndex: log.partition, offset }];
  return { topics: [{ name: log.topic, partitions }], timeoutMs: 5_000 };
}

/** Tells the model of a trim of the older half of a log, and returns its offset. */
export function requestTrim({ history }: LogModel): number {
  const before = Math.floor(history.knownEnd / 2);
  history.deletions.recordTrimRequest(before);
  return before;
}

async function decideNative(request: Promise<unknown>): Promise<Decision> {
  try {
    await request;
    return true;
  } catch (error) {
    if (!isProglogError(error)) throw error;
    return decide(false, error.code === "permission_denied");
  }
}

function decideHttp(status: number | undefined): Decision {
  return decide(status !== undefined && status < 300, status === 403);
}

function decide(isAllowed: boolean, isDenied: boolean): Decision {
  return isAllowed || isDenied ? isAllowed : undefined;
}
