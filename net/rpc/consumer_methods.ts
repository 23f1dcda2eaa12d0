/** proglog.v1.Consumers as gRPC methods. */
import { create, toBinary } from "@bufbuild/protobuf";
import type { CursorRef } from "../../core/cluster/cursor_commands.ts";
import { isProglogError, ProglogError } from "../../core/errors.ts";
import { type Offset, offset } from "../../core/ids.ts";
import type {
  MessageSink,
  Methods,
  ServerCall,
} from "../protocol/grpc/types.ts";
import {
  cutBatch,
  END_OF_TIME,
  inRoomFor,
  prependHead,
  readBatch,
} from "../service/consume.ts";
import {
  Consumers,
  type SubscribeRequest_CommitPlace,
  type SubscribeRequest_Open,
  SubscribeRequestSchema,
  SubscribeResponseSchema,
} from "./gen/proglog/v1/consumers_pb.ts";
import { methodPath } from "./protobuf.ts";
import { atLeader, decodeRequest } from "./method.ts";
import type { Node } from "../service/node.ts";
import { checkLogId, ReadAccess } from "../service/read_access.ts";
import { parseName } from "../service/guard.ts";
import {
  checkNoQueue,
  checkReadable,
  cursorMethods,
  CursorWork,
} from "./cursor_methods.ts";
import { type LeaseWaiter, noSuchCursor } from "../service/consumers/leases.ts";
import {
  authorizeRead,
  cursorRef,
  type OpenLog,
  openLog,
  resolvePosition,
} from "../service/consumers/open_cursor.ts";

export function consumerMethods(node: Node): Methods {
  return new Map([
    ...cursorMethods(node),
    [methodPath(Consumers.method.subscribe), {
      kind: "bidi",
      handle: (messages, sink, call) => subscribe(node, messages, sink, call),
    }],
  ]);
}

const LEASE_MS = { min: 1_000, default: 10_000, max: 300_000 };
const BATCH_BYTES_DEFAULT = 64 * 1024;

/**
 * Consumers.Subscribe: a reader waits for the lease on its cursor, gets records
 * from there on, and says what is done, all in one call. At the leader; another
 * node passes the call on.
 */
async function subscribe(
  node: Node,
  messages: AsyncIterable<Uint8Array>,
  sink: MessageSink,
  call: ServerCall,
): Promise<void> {
  const rest = messages[Symbol.asyncIterator]();
  const { done, value: first } = await rest.next();
  if (done) return;
  const { open } = decodeRequest(SubscribeRequestSchema, first);
  if (open === undefined) {
    throw new ProglogError(
      "invalid_argument",
      "Cannot subscribe: the first message does not say to what",
    );
  }
  const name = authorizeRead(node, open.log, call);
  if (!await atLeader(node, name, { first, rest, sink, call })) return;
  checkLogId(node, { name, id: open.logId || undefined }, call.peer);
  const log = openLog(node, name, call);
  const cursor = await cursorFor(node, log, { open, call });
  const subscription = new Subscription({
    node,
    log,
    open,
    cursor,
    sink,
    call,
  });
  await subscription.run(rest);
}

/** The cursor that the call names; made where it is not there. */
async function cursorFor(
  node: Node,
  log: OpenLog,
  { open, call }: {
    readonly open: SubscribeRequest_Open;
    readonly call: ServerCall;
  },
): Promise<CursorRef> {
  const ref = cursorRef(log, open.cursor);
  checkNoQueue(node, ref);
  if (node.group.cursors.get(ref) === undefined) {
    if (open.mustExist) throw noSuchCursor(ref);
    const at = resolvePosition(log, open);
    const createdBy = call.peer.subject;
    const put = { ...ref, offset: at, holdBytesMax: undefined, createdBy };
    await new CursorWork(node).change({ kind: "put", ...put });
  }
  return ref;
}

interface SubscriptionParts {
  readonly node: Node;
  readonly log: OpenLog;
  readonly open: SubscribeRequest_Open;
  readonly cursor: CursorRef;
  readonly sink: MessageSink;
  readonly call: ServerCall;
}

class Subscription {
  readonly #parts: SubscriptionParts;
  readonly #waiter: LeaseWaiter;
  /** Ends what waits for records. */
  readonly #over = new AbortController();
  /** The last commit that was asked for. */
  #writing: Promise<number> | undefined;
  readonly #access: ReadAccess;

  constructor(parts: SubscriptionParts) {
    this.#parts = parts;
    const { node, log, call } = parts;
    this.#access = new ReadAccess(node, log.name, call);
    const { clientId, leaseMs } = parts.open;
    this.#waiter = parts.node.consumers.leases.join(parts.cursor, {
      clientId: parseName(clientId, { of: "client" }),
      subject: call.peer.subject,
      leaseMs: Math.min(
        Math.max(leaseMs || LEASE_MS.default, LEASE_MS.min),
        LEASE_MS.max,
      ),
      onWaiting: (holder) => this.#send({ waiting: { holder } }),
    });
  }

  /** Until the reader ends it, or its lease is over. */
  async run(messages: AsyncIterator<Uint8Array>): Promise<void> {
    const { node } = this.#parts;
    try {
      await Promise.race([
        this.#listen(messages),
        this.#sendRecords(),
        this.#waiter.lost,
      ]);
    } catch (error) {
      // Deleting a log also deletes its cursors: report the log as the cause.
      if (isProglogError(error, "not_found")) this.#access.check();
      throw error;
    } finally {
      this.#over.abort();
      node.consumers.leases.leave(this.#waiter);
    }
  }

  /** Resolves when the reader says no more and all that it did is committed. */
  async #listen(messages: AsyncIterator<Uint8Array>): Promise<void> {
    const { clock, commits } = this.#parts.node.consumers;
    for (;;) {
      const { done, value } = await messages.next();
      if (done) break;
      this.#waiter.heardMs = clock.monotonicMs();
      const { commit } = decodeRequest(SubscribeRequestSchema, value);
      if (commit !== undefined) this.#commit(commit);
    }
    if (this.#writing === undefined) return;
    commits.flush();
    await this.#writing;
  }

  #commit({ nextOffset, durable }: SubscribeRequest_CommitPlace): void {
    const { node, log, cursor } = this.#parts;
    const { epoch } = this.#waiter;
    if (epoch === 0) {
      throw new ProglogError(
        "invalid_argument",
        `Cannot commit cursor "${cursor.name}" before its lease was given`,
      );
    }
    const done = Number(nextOffset);
    checkReadable(log, done);
    const { commits } = node.consumers;
    const writing = commits.add({ ...cursor, epoch, offset: done });
    if (durable) commits.flush();
    if (writing === this.#writing) return;
    this.#writing = writing;
    writing.then(
      (committed) => this.#send({ committedOffset: BigInt(committed) }),
      (error) => this.#waiter.end(error),
    );
  }

  async #sendRecords(): Promise<void> {
    const { log: { log }, sink, call, open } = this.#parts;
    const epoch = await this.#waiter.granted;
    let from = this.#begin(epoch);
    const bytesMax = open.batchBytesMax || BATCH_BYTES_DEFAULT;
    const appendTimes = open.allAppendTimes ? "all" : "first";
    while (!this.#isOver) {
      const piece = await inRoomFor({ log, bytesMax, call }, (bytesMax) => {
        this.#access.check();
        const range = { from, end: END_OF_TIME };
        return readBatch(log, { ...range, bytesMax, call, appendTimes });
      });
      if (this.#isOver) return;
      if (piece === undefined) {
        await log.whenReadable(from, this.#over.signal);
        continue;
      }
      from = offset(piece.baseOffset + piece.count);
      for (const batch of cutBatch(piece, Infinity)) {
        const start = prependHead(log, batch);
        if (!sink.sendWithHeadroom(batch.buffer, start)) await sink.drained();
      }
    }
  }

  /** Tells of the lease; where reading begins. */
  #begin(epoch: number): Offset {
    const { node, log: { log }, cursor } = this.#parts;
    const committed = node.group.cursors.get(cursor)?.offset ?? 0;
    const from = offset(Math.max(committed, log.lowestOffset));
    this.#send({
      lease: {
        epoch: BigInt(epoch),
        nextOffset: BigInt(from),
        lostRecords: BigInt(from - committed),
      },
    });
    return from;
  }

  #send(message: Parameters<typeof create<typeof SubscribeResponseSchema>>[1]) {
    if (this.#isOver) return;
    const answer = create(SubscribeResponseSchema, message);
    answer.logId = this.#parts.log.log.id ?? 0;
    this.#parts.sink.send(toBinary(SubscribeResponseSchema, answer));
  }

  get #isOver(): boolean {
    return this.#over.signal.aborted || this.#parts.call.isClosed;
  }
}
