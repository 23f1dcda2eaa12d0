/**
 * Serves subscriptions on the leader. On a single stream, a reader waits for
 * the lease on its cursor, receives the records from the cursor's position on,
 * and commits its progress.
 */
import type { CursorRef } from "../../../core/cluster/cursors/cursor_commands.ts";
import { type Cold, isCold } from "../../../core/cold_read.ts";
import { isProglogError, ProglogError } from "../../../core/errors.ts";
import { type Offset, offset } from "../../../core/ids.ts";
import { offsetAfter } from "../../../core/log/record/batch_offsets.ts";
import { describeReader } from "../../../core/cluster/logs/log_descriptions.ts";
import {
  Consumers,
  type SubscribeRequest,
  type SubscribeRequest_CommitPlace,
  type SubscribeRequest_Open,
  type SubscribeResponse,
} from "../../rpc/gen/proglog/v1/consumers_pb.ts";
import type { Fields, Plain } from "../../rpc/types.ts";
import { leaderBarrier } from "../barriers.ts";
import {
  checkNoGroupMembers,
  checkNoPendingOffset,
  resolveCursorCreator,
} from "../kafka/consumer_groups/native_access.ts";
import { toCursorName } from "../../group_cursor_names.ts";
import { authorizeGroup } from "../kafka/consumer_groups/group_store.ts";
import { ensureGroupOffset } from "../kafka/consumer_groups/native_reader.ts";
import type { RaftGroup } from "../raft_group.ts";
import { parseName } from "../access/guard.ts";
import { repeatOnLeader } from "../leader_reads.ts";
import type { Node } from "../node.ts";
import { checkLogId, ReadAccess } from "../read_access.ts";
import {
  NO_END,
  readBatch,
  readWithReservation,
  toResponse,
} from "../records/fetch.ts";
import { coverGaps } from "../records/gaps.ts";
import { splitBatch } from "../records/record_batch.ts";
import { routeStream } from "../requests/relay.ts";
import type {
  Call,
  FetchResponse,
  Relayed,
  RequestStream,
  Sink,
} from "../types.ts";
import { authorizeCursor } from "./cursor_access.ts";
import {
  changeCursor,
  checkCommitOffset,
  checkNotQueue,
} from "./cursor_changes.ts";
import { type LeaseWaiter, noSuchCursorError } from "./leases.ts";
import {
  authorizeRead,
  cursorRef,
  type OpenedLog,
  openLog,
  resolvePosition,
  searchPosition,
} from "./open_cursor.ts";
import { countLostRecords } from "./cursor_lag.ts";
import { requireRestored } from "../logs/restore_gate.ts";

/** The bounds and the default of a lease's duration. */
const LEASE_MS = { min: 1_000, default: 10_000, max: 300_000 };
const BATCH_BYTES_DEFAULT = 64 * 1024;

/** A change of a subscription's lease or committed offset. */
type StatusUpdate = Pick<
  Fields<SubscribeResponse>,
  "waiting" | "lease" | "committedOffset" | "logId"
>;

/** A response of a subscription. */
export type SubscribeEvent = StatusUpdate | FetchResponse | Relayed;

type Request = Plain<SubscribeRequest>;
type OpenRequest = Plain<SubscribeRequest_Open>;

/** Serves a subscription on the leader, or relays it there. */
export async function subscribe(
  node: Node,
  call: Call,
  { requests, sink }: {
    readonly requests: RequestStream<Request>;
    readonly sink: Sink<SubscribeEvent>;
  },
): Promise<void> {
  const remainingRequests = requests[Symbol.asyncIterator]();
  const next = await remainingRequests.next();
  if (next.done) return;
  const firstRequest = next.value;
  const { open } = firstRequest;
  if (open === undefined) {
    throw new ProglogError(
      "invalid_argument",
      "Cannot subscribe: the first message must name a topic and a cursor",
    );
  }
  const name = authorizeRead(node, open.log, call);
  const { raftGroup } = node;
  const method = Consumers.method.subscribe;
  const stream = {
    method,
    log: name,
    firstRequest,
    remainingRequests,
    sink,
  };
  if (await routeStream(raftGroup, call, stream) === "relayed") return;
  const { log, cursor } = await repeatOnLeader(raftGroup, call, async () => {
    checkLogId(raftGroup, { name, id: open.logId || undefined }, call.peer);
    const log = openLog(raftGroup, name, call);
    requireRestored(raftGroup.replica, log.state.id);
    const cursor = await ensureCursor(raftGroup, call, { log, open });
    return isCold(cursor) ? cursor : { log, cursor };
  });
  await new Subscription({ raftGroup, log, open, cursor, sink, call }).run(
    remainingRequests,
  );
}

/** Returns the cursor that a request names, and creates it if necessary. */
async function ensureCursor(
  raftGroup: RaftGroup,
  call: Call,
  { log, open }: { readonly log: OpenedLog; readonly open: OpenRequest },
): Promise<CursorRef | Cold> {
  const { group: groupId } = open;
  if (groupId && open.cursor) {
    throw new ProglogError(
      "invalid_argument",
      "Cannot subscribe: name a cursor or a consumer group, not both",
    );
  }
  if (groupId) authorizeGroup(raftGroup, call.peer, groupId);
  const ref = cursorRef(log, groupId ? toCursorName(groupId) : open.cursor);
  checkNotQueue(raftGroup, ref);
  authorizeCursor(raftGroup, call.peer, { cursor: ref, access: "use" });
  checkNoGroupMembers(raftGroup, ref);
  if (groupId) checkNoPendingOffset(raftGroup, ref);
  const existing = raftGroup.replica.cursors.get(ref);
  if (existing !== undefined) {
    if (groupId) {
      await ensureGroupOffset(raftGroup, call, { ...existing, groupId });
    }
    return ref;
  }
  if (open.mustExist) throw noSuchCursorError(ref);
  const search = searchPosition(raftGroup, call, open);
  const offset = resolvePosition(log, search ? await search : open);
  if (isCold(offset)) return offset;
  if (groupId) {
    await ensureGroupOffset(raftGroup, call, { ...ref, offset, groupId });
  } else {
    await changeCursor(raftGroup, {
      kind: "put",
      ...ref,
      offset,
      holdBytesMax: undefined,
      createdBy: resolveCursorCreator(raftGroup, call.peer, ref),
    });
  }
  // Another subject may have created the cursor first.
  authorizeCursor(raftGroup, call.peer, { cursor: ref, access: "use" });
  return ref;
}

interface SubscriptionOptions {
  readonly raftGroup: RaftGroup;
  readonly log: OpenedLog;
  readonly open: OpenRequest;
  readonly cursor: CursorRef;
  readonly sink: Sink<SubscribeEvent>;
  readonly call: Call;
}

/** One reader of a cursor on the leader. */
class Subscription {
  readonly #options: SubscriptionOptions;
  readonly #waiter: LeaseWaiter;
  readonly #access: ReadAccess;
  /** Aborts when the subscription ends, which stops the wait for records. */
  readonly #closed = new AbortController();
  /** Resolves when the latest commit is durable. */
  #lastCommit: Promise<number> | undefined;

  constructor(options: SubscriptionOptions) {
    this.#options = options;
    const { raftGroup, log, call, cursor, open: { clientId, leaseMs } } =
      options;
    this.#access = new ReadAccess(raftGroup, log.name, call);
    this.#waiter = raftGroup.consumers.leases.join(cursor, {
      clientId: parseName(clientId, { kind: "client" }),
      subject: call.peer.subject,
      leaseMs: Math.min(
        Math.max(leaseMs || LEASE_MS.default, LEASE_MS.min),
        LEASE_MS.max,
      ),
      onWaiting: (holder) => this.#notify({ waiting: { holder } }),
    });
  }

  /** Runs until the reader ends the stream or loses its lease. */
  async run(requests: AsyncIterator<Request>): Promise<void> {
    const { raftGroup, call } = this.#options;
    const stopWatch = raftGroup.accessWatcher.watch(call.peer, {
      authorize: () => this.#authorize(),
      onDenied: (error) => this.#waiter.end(error),
    });
    try {
      await Promise.race([
        this.#receiveCommits(requests),
        this.#sendRecords(),
        this.#waiter.ended,
      ]);
    } catch (error) {
      // Deleting a log also deletes its cursors: report the log as the cause.
      if (isProglogError(error, "not_found")) this.#access.check();
      throw error;
    } finally {
      stopWatch();
      this.#closed.abort();
      raftGroup.consumers.leases.leave(this.#waiter);
    }
  }

  /**
   * Resolves when the reader has closed its request stream and its last commit
   * is durable.
   */
  async #receiveCommits(requests: AsyncIterator<Request>): Promise<void> {
    const { raftGroup, log: { log }, call } = this.#options;
    const { clock, consumers: { commits } } = raftGroup;
    for (;;) {
      const { done, value } = await requests.next();
      if (done) break;
      this.#waiter.lastContactMs = clock.monotonicMs();
      if (value.commit === undefined) continue;
      // The reader may have fetched records from another node, as the subscriber of
      // a topic does. The offset is invalid only if this node is not stale.
      if (value.commit.nextOffset > log.endOffset) {
        await leaderBarrier(raftGroup, call);
        if (this.#isClosed) return;
      }
      this.#commit(value.commit);
    }
    if (this.#lastCommit === undefined) return;
    commits.flush();
    await this.#lastCommit;
  }

  #commit({ nextOffset, durable }: Plain<SubscribeRequest_CommitPlace>): void {
    const { raftGroup, log, cursor } = this.#options;
    const { epoch } = this.#waiter;
    if (epoch === 0) {
      throw new ProglogError(
        "invalid_argument",
        `Cannot commit ${
          describeReader(cursor.name)
        } before its lease is granted`,
      );
    }
    this.#authorize();
    checkNoGroupMembers(raftGroup, cursor);
    checkCommitOffset(raftGroup.replica, log, nextOffset);
    const { commits } = raftGroup.consumers;
    const written = commits.add({ ...cursor, epoch, offset: nextOffset });
    if (durable) commits.flush();
    // Commits in the same batch need only one confirmation.
    if (written === this.#lastCommit) return;
    this.#lastCommit = written;
    written.then(
      (committedOffset) => this.#notify({ committedOffset }),
      (error) => this.#waiter.end(error),
    );
  }

  async #sendRecords(): Promise<void> {
    const { raftGroup, log: { log }, sink, call, open } = this.#options;
    let from = this.#announceLease(await this.#waiter.granted);
    if (open.leaseOnly) return await this.#waiter.ended;
    const bytesMax = open.batchBytesMax || BATCH_BYTES_DEFAULT;
    const appendTimes = open.allAppendTimes ? "all" : "first";
    // A reader that was woken by an append is not paced, to keep its latency low.
    let isTailing = false;
    while (!this.#isClosed) {
      const chunk = await readWithReservation(
        { log, bytesMax, call },
        (bytesMax) => {
          if (this.#isClosed) return undefined;
          this.#access.check();
          const isCatchingUp = !isTailing && from < log.stableOffset;
          return (isCatchingUp &&
            raftGroup.timeSlicer.deferIfDue("catch_up")) ||
            readBatch(log, {
              from,
              end: NO_END,
              bytesMax,
              call,
              appendTimes,
              acceptsGaps: open.acceptsGaps,
            });
        },
      );
      if (this.#isClosed) return;
      isTailing = chunk === undefined;
      if (chunk === undefined) {
        await log.whenReadable(from, this.#closed.signal);
        continue;
      }
      const parts = coverGaps(splitBatch(chunk, Infinity), from);
      from = offset(offsetAfter(chunk));
      for (const { batch, selection } of parts) {
        if (!sink.send(toResponse(log, batch, selection))) await sink.drained();
      }
    }
  }

  /**
   * Notifies the reader that it holds the lease, and returns the offset to read
   * from.
   */
  #announceLease(epoch: number): Offset {
    const { raftGroup, log: { log }, cursor } = this.#options;
    this.#authorize();
    // Members may have joined the cursor's consumer group while the reader waited.
    checkNoGroupMembers(raftGroup, cursor);
    const committed = raftGroup.replica.cursors.get(cursor)?.offset ?? 0;
    const from = offset(Math.max(committed, log.lowestOffset));
    this.#notify({
      lease: {
        epoch,
        nextOffset: from,
        lostRecords: countLostRecords(log, committed),
      },
    });
    return from;
  }

  /** Throws if the reader has lost its permission on the log or on the cursor. */
  #authorize(): void {
    const { raftGroup, log, cursor, call } = this.#options;
    raftGroup.guard.authorize(call.peer, log.name, "consume");
    authorizeCursor(raftGroup, call.peer, { cursor, access: "use" });
  }

  #notify(update: StatusUpdate): void {
    const { sink, log: { log } } = this.#options;
    if (!this.#isClosed) sink.send({ ...update, logId: log.id });
  }

  get #isClosed(): boolean {
    return this.#closed.signal.aborted || this.#options.call.isClosed;
  }
}
