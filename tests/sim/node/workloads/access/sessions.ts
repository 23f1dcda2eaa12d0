/**
 * The sessions of subjects whose access changes. Each stays with one node and one
 * credential, never retries, and checks every decision against the model.
 */
import { isProglogError } from "../../../../../core/errors.ts";
import type { GrpcLink } from "../../../../../net/protocol/grpc/dial.ts";
import { StatusError } from "../../../../../net/protocol/grpc/status.ts";
import { KAFKA_ERROR } from "../../../../../net/protocol/kafka/error_codes.ts";
import {
  FETCH,
  PRODUCE,
} from "../../../../../net/protocol/kafka/messages/records.ts";
import { OFFSET_FETCH } from "../../../../../net/protocol/kafka/messages/offsets.ts";
import { asProglogError } from "../../../../../net/rpc/error_status.ts";
import {
  ConsumeRequestSchema,
  Start,
} from "../../../../../net/rpc/gen/log/v1/log_pb.ts";
import {
  decodeProduceResponse,
  encodeProduceRequest,
} from "../../../../../net/rpc/log_messages.ts";
import { encode } from "../../../../../net/rpc/protobuf.ts";
import { PROTOCOL_HTTP1 } from "../../../../../net/transport/types.ts";
import {
  ConnectionClosedError,
  KafkaClient,
} from "../../../../support/kafka_client.ts";
import type { ClientMachine } from "../../client_machine.ts";
import type {
  AccessModel,
  Action,
  Bounds,
  GroupAction,
  Login,
} from "../../model/access_model.ts";
import type { LogModel } from "../../model/log_model.ts";
import { KAFKA_PORT, RPC_PORT } from "../../sim_sockets.ts";
import { sendHttp } from "../http_requests.ts";
import { toFetchRequest } from "../kafka_consumers.ts";
import { toProduceRequest } from "../kafka_producers.ts";
import { encodeBatch } from "../log_workloads.ts";
import { appendNatively } from "../native_clients.ts";
import type { Workload, WorkloadContext } from "../workload.ts";
import { SUBJECTS, UNUSED_GROUP } from "./operator.ts";

const SESSION_MAX_MS = 5_000;
const REQUEST_PAUSE_MAX_MS = 1_200;
const MARKER = /marker-default-\d+\.0/g;
const KINDS = [
  "produceStream",
  "consumeStream",
  "http",
  "http",
  "sse",
  "kafka",
] as const;

/** Appends marker records. A stream that delivers one was authorized after it was sent. */
export class MarkerWriter implements Workload {
  readonly name = "the marker writer";
  readonly pauseMaxMs = 1_000;

  constructor(
    readonly context: WorkloadContext,
    readonly access: AccessModel,
  ) {}

  async step(): Promise<boolean> {
    const { machine, model } = this.context;
    const write = model.logs[0].beginWrite("marker");
    this.access.markers.set(write.values[0], this.access.getBounds());
    return await appendNatively(machine.client, write) === undefined;
  }
}

/** Starts overlapping sessions. After the faults, one of them must get a decision. */
export class AccessClient implements Workload {
  readonly name = "the access client";
  readonly pauseMaxMs = 1_000;
  readonly #running: Promise<void>[] = [];

  constructor(
    readonly context: WorkloadContext,
    readonly access: AccessModel,
  ) {}

  async step(): Promise<boolean> {
    const { machine, machine: { world, random } } = this.context;
    const session = new Session(this.context, this.access);
    if (!world.isSafetyPhase) {
      await Promise.all([...this.#running, session.run("http")]);
    } else if (this.access.revision > 0) {
      this.#running.push(machine.run(() => session.run(random.pick(KINDS))));
    }
    return session.hasDecision;
  }
}

/** The requests of one login to one node. */
class Session {
  hasDecision = false;
  readonly #machine: ClientMachine;
  readonly #access: AccessModel;
  readonly #log: LogModel;
  readonly #host: string;
  readonly #login: Login;
  /** The bounds when the session began. A stream can be refused at any later time. */
  readonly #initialBounds: Bounds;

  constructor({ machine, model }: WorkloadContext, access: AccessModel) {
    const { random, world } = machine;
    this.#machine = machine;
    this.#access = access;
    this.#log = model.logs[0];
    const certificates = SUBJECTS.map((subject) => ({ subject }));
    const stale = world.isSafetyPhase
      ? access.listStaleTargets([...certificates, ...access.tokens])
      : [];
    const target = stale.length > 0 && random.chance(0.7)
      ? random.pick(stale)
      : undefined;
    this.#host = target?.host ?? random.pick(
      [...world.nodes.keys()].filter((name) =>
        world.isSafetyPhase ||
        !(world.departed.has(name) || world.outsiders.has(name))
      ),
    );
    this.#login = target?.login ?? random.pick([
      ...certificates,
      ...access.tokens.slice(-3),
    ]);
    this.#initialBounds = access.getBounds();
  }

  /** Runs the session until it is refused, fails or times out. */
  async run(kind: typeof KINDS[number]): Promise<void> {
    try {
      await this[kind]();
    } catch (error) {
      if (error instanceof ConnectionClosedError) return;
      if (!isProglogError(error) && !(error instanceof StatusError)) {
        throw error;
      }
      const { code, details } = asProglogError(error);
      if (details["kind"] === "access_unconfirmed") {
        this.#machine.world.countEvent("access_rules_expired");
      }
      if (code !== "permission_denied" && code !== "unauthenticated") return;
      this.#check(kind, kind === "produceStream" ? "produce" : "consume", {
        isAllowed: false,
      });
    }
  }

  async produceStream(): Promise<void> {
    const { requests, responses } = (await this.#dial()).client.bidi(
      "/log.v1.Log/ProduceStream",
    );
    while (this.#machine.world.isSafetyPhase) {
      const bounds = this.#access.getBounds();
      const write = this.#log.beginWrite("u");
      const { records } = encodeBatch(write.values);
      requests.send(
        encodeProduceRequest({ log: "", producerId: 0n, sequence: 0, records }),
      );
      const { done, value } = await responses.next();
      if (done) return;
      this.#log.acknowledge(write, decodeProduceResponse(value).offset);
      this.#check("produceStream", "produce", { bounds, isAllowed: true });
      await this.#machine.pause(REQUEST_PAUSE_MAX_MS);
    }
  }

  async consumeStream(): Promise<void> {
    const { client } = await this.#dial();
    // A node that is cut off can serve its own tail without a read barrier.
    const request = encode(ConsumeRequestSchema, {
      start: Start.TAIL,
      offset: 2,
    });
    for await (
      const bytes of client.serverStream("/log.v1.Log/ConsumeStream", request)
    ) {
      this.#check("consumeStream", "consume", { isAllowed: true });
      this.#checkMarkers("marker", new TextDecoder().decode(bytes));
    }
  }

  async http(): Promise<void> {
    const write = this.#machine.random.chance(0.3)
      ? this.#log.beginWrite("u")
      : undefined;
    const response = await sendHttp(this.#machine, {
      ...this.#login,
      host: this.#host,
      method: "POST",
      path: `/log.v1.Log/${write ? "Produce" : "Consume"}`,
      contentType: "application/json",
      body: JSON.stringify(
        write
          ? { record: { value: btoa(write.values[0]) } }
          : { start: "START_EARLIEST" },
      ),
    });
    if (response === undefined || ![200, 401, 403].includes(response.status)) {
      return;
    }
    const isAllowed = response.status === 200;
    this.#check("http", write ? "produce" : "consume", { isAllowed });
    if (write === undefined) return;
    if (isAllowed) {
      this.#log.acknowledge(
        write,
        Number(JSON.parse(response.body).offset ?? 0),
      );
    } else this.#log.reject(write);
  }

  async sse(): Promise<void> {
    const { world } = this.#machine;
    const { token } = this.#login;
    const socket = await this.#machine.connect({
      ...this.#login,
      host: this.#host,
      port: RPC_PORT,
      protocol: PROTOCOL_HTTP1,
    });
    const head = [
      "GET /v1/stream/default?offset=now&live=sse HTTP/1.1",
      `host: ${this.#host}`,
    ];
    if (token !== undefined) head.push(`authorization: Bearer ${token}`);
    socket.write(new TextEncoder().encode(`${head.join("\r\n")}\r\n\r\n`));
    let unparsed = "";
    socket.on("data", (bytes) => {
      const lines = (unparsed + new TextDecoder().decode(bytes)).split("\n");
      unparsed = lines.pop()!;
      for (const line of lines) {
        // The data is in base64 unless the log has become a text stream.
        const encoded = /^data: ?((?:[\w+/=]{4}){1,1000})$/.exec(line)?.[1];
        world.check(() =>
          this.#checkMarkers("sse", encoded ? atob(encoded) : line)
        );
      }
    });
    await new Promise<void>((resolve) => {
      socket.on("error", () => resolve());
      world.events.after(SESSION_MAX_MS, resolve);
    });
    socket.destroy();
  }

  async kafka(): Promise<void> {
    const { world } = this.#machine;
    const { token } = this.#login;
    const socket = await this.#machine.connect({
      ...this.#login,
      host: this.#host,
      port: KAFKA_PORT,
      protocol: "",
    });
    const connection = KafkaClient.over(socket.asSocket);
    world.events.after(SESSION_MAX_MS, () => connection.close());
    if (
      token !== undefined && await connection.logIn(token) !== KAFKA_ERROR.NONE
    ) {
      return this.#check("sasl", "consume", { isAllowed: false });
    }
    while (world.isSafetyPhase && !connection.isClosed) {
      await this.#sendKafkaRequest(connection);
      await this.#fetchOffsets(connection);
      await this.#machine.pause(REQUEST_PAUSE_MAX_MS);
    }
  }

  async #sendKafkaRequest(connection: KafkaClient): Promise<void> {
    const log = this.#log;
    const bounds = this.#access.getBounds();
    const write = this.#machine.random.chance(0.4)
      ? log.beginWrite("u")
      : undefined;
    const { topics } = write
      ? await connection.request(PRODUCE, 9, toProduceRequest(write))
      : await connection.request(
        FETCH,
        12,
        toFetchRequest([[log, Math.max(0, log.history.knownEnd - 1)]]),
      );
    const result = topics[0]?.partitions[0];
    const isAllowed = result?.errorCode === KAFKA_ERROR.NONE;
    if (
      !isAllowed && result?.errorCode !== KAFKA_ERROR.TOPIC_AUTHORIZATION_FAILED
    ) return;
    this.#check("kafka", write ? "produce" : "consume", { bounds, isAllowed });
    if (write === undefined || !("baseOffset" in result)) return;
    if (isAllowed) log.acknowledge(write, result.baseOffset);
    else log.reject(write);
  }

  async #fetchOffsets(connection: KafkaClient): Promise<void> {
    const bounds = this.#access.getBounds();
    const request = { groupId: UNUSED_GROUP, topics: null };
    const { errorCode } = await connection.request(OFFSET_FETCH, 7, request);
    const isAllowed = errorCode === KAFKA_ERROR.NONE;
    if (isAllowed || errorCode === KAFKA_ERROR.GROUP_AUTHORIZATION_FAILED) {
      this.#check("group", "describe-group", { bounds, isAllowed });
    }
  }

  #checkMarkers(operation: string, text: string): void {
    for (const [marker] of text.matchAll(MARKER)) {
      const bounds = this.#access.markers.get(marker);
      this.#check(operation, "consume", { bounds, isAllowed: true });
    }
  }

  async #dial(): Promise<GrpcLink> {
    const { subject, token } = this.#login;
    const link = await this.#machine.dial(
      `${this.#host}:${RPC_PORT}`,
      subject,
      token,
    );
    this.#machine.world.events.after(SESSION_MAX_MS, () => link.close());
    return link;
  }

  #check(
    operation: string,
    action: Action | GroupAction,
    { bounds = this.#initialBounds, isAllowed }: {
      bounds?: Bounds | undefined;
      isAllowed: boolean;
    },
  ): void {
    this.hasDecision = true;
    this.#access.check(bounds, {
      operation,
      action,
      isAllowed,
      host: this.#host,
      login: this.#login,
    });
  }
}
