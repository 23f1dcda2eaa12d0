/**
 * Requests chunks of files from peers over links that may be slow or lose
 * messages. A timeout cannot distinguish the two, so a late request is followed
 * by a ping, which is a request for one byte. If the ping's response arrives
 * first, the request or its response was lost, and the request is sent again.
 * On a slow link the ping is queued behind the chunk, so no chunk is
 * transferred twice.
 */
import type { NodeId } from "../../raft/configuration.ts";
import { getElectionTimeoutMs } from "../election_timeout.ts";
import { stoppingError } from "../errors.ts";
import {
  encodeRepairMessage,
  type FileRequest,
  type FileResponse,
} from "../repair/messages.ts";
import type { ReplicaOptions } from "../types.ts";

/** The time that a request waits for its response, in election timeouts. */
const DEADLINE_ELECTION_TIMEOUTS = 20;

/** A range of a pack or manifest. */
export type Chunk = Pick<FileRequest, "name" | "position" | "length">;

/** A request in flight. */
interface Request {
  readonly id: number;
  readonly peer: NodeId;
  readonly chunk: Chunk;
  response?: FileResponse;
  /** Ends the current wait for the response. */
  wake?: () => void;
}

/** The chunk requests that a replica has in flight. */
export class ChunkRequests {
  readonly #options: ReplicaOptions;
  readonly #requests = new Map<number, Request>();
  /** The last request ID. It starts at random, so that a restart repeats none. */
  #lastId: number | undefined;
  #isStopped = false;

  constructor(options: ReplicaOptions) {
    this.#options = options;
  }

  /**
   * Requests a chunk. Resolves to undefined after the deadline, or if the response
   * is late and `shouldWait` returns false.
   */
  async request(
    peer: NodeId,
    chunk: Chunk,
    shouldWait: () => boolean,
  ): Promise<FileResponse | undefined> {
    const { clock } = this.#options;
    const deadlineMs = clock.monotonicMs() +
      DEADLINE_ELECTION_TIMEOUTS * getElectionTimeoutMs(this.#options);
    const request = this.#start(peer, chunk);
    try {
      while (!await this.#wait(request)) {
        if (clock.monotonicMs() >= deadlineMs || !shouldWait()) break;
        const isResponsive = await this.ping(peer, chunk);
        if (isResponsive && request.response === undefined) this.#send(request);
      }
      return request.response;
    } finally {
      this.#requests.delete(request.id);
    }
  }

  /**
   * Reports whether a peer responds within an election timeout to a request for
   * the first byte of a chunk.
   */
  async ping(peer: NodeId, chunk: Omit<Chunk, "length">): Promise<boolean> {
    const request = this.#start(peer, { ...chunk, length: 1 });
    try {
      return await this.#wait(request);
    } finally {
      this.#requests.delete(request.id);
    }
  }

  /** Handles a response. One that matches no request in flight is ignored. */
  receive(response: FileResponse): void {
    const request = this.#requests.get(response.id);
    if (request?.peer !== response.from) return;
    request.response ??= response;
    request.wake?.();
  }

  /** Fails the requests in flight, and all later ones. */
  stop(): void {
    this.#isStopped = true;
    for (const request of this.#requests.values()) request.wake?.();
  }

  #start(peer: NodeId, chunk: Chunk): Request {
    if (this.#isStopped) throw stoppingError();
    this.#lastId = (this.#lastId ?? this.#options.random.nextU32()) + 1;
    const request = { id: this.#lastId, peer, chunk };
    this.#requests.set(request.id, request);
    this.#send(request);
    return request;
  }

  #send({ id, peer, chunk }: Request): void {
    const { network, nodeId, group } = this.#options;
    const envelope = { group, from: nodeId, to: peer, id };
    network.sendRepair(
      peer,
      encodeRepairMessage({ kind: "file_request", ...envelope, ...chunk }),
    );
  }

  /** Waits for up to an election timeout, and reports whether there is a response. */
  async #wait(request: Request): Promise<boolean> {
    if (request.response === undefined && !this.#isStopped) {
      const timeoutMs = getElectionTimeoutMs(this.#options);
      await new Promise<void>((resolve) => {
        const cancel = this.#options.scheduler.after(timeoutMs, resolve);
        request.wake = () => {
          cancel();
          resolve();
        };
      });
    }
    if (this.#isStopped) throw stoppingError();
    return request.response !== undefined;
  }
}
