/**
 * Copies packs and manifests between the nodes of a group, in chunks. The
 * messages are those of repair/messages.ts, and may be lost.
 */
import { concatBytes, EMPTY_BYTES } from "../../bytes.ts";
import { crc32 } from "../../crc32.ts";
import { isProglogError, ProglogError } from "../../errors.ts";
import type { Pack } from "../../pack/manifest.ts";
import { isPackName } from "../../pack/names.ts";
import type { Pause } from "../../pack/run.ts";
import type { NodeId } from "../../raft/configuration.ts";
import { getElectionTimeoutMs } from "../election_timeout.ts";
import { stoppingError } from "../errors.ts";
import type { ReplicaLoop } from "../loop/replica_loop.ts";
import {
  encodeRepairMessage,
  type FileRequest,
  type FileResponse,
} from "../repair/messages.ts";
import type { ReplicaOptions } from "../types.ts";
import type { ManifestStore } from "./manifest_store.ts";
import type { PackStorage } from "./pack_storage.ts";

/** The number of chunks of one pack that are requested at a time. */
const CHUNKS_IN_FLIGHT = 4;
/** The factor by which each attempt's timeout grows from one election timeout. */
const TIMEOUT_GROWTH = 4;
/** The number of times that a request is sent to a peer that does not respond. */
const ATTEMPTS_MAX = 3;
/** The number of probes that a peer other than the leader may leave unanswered. */
const PROBES_MAX = 2;
/** Maximum number of peers' requests that are being served. Others are dropped. */
const SERVING_MAX = 32;
/** Maximum size of a chunk that a peer may request. */
const CHUNK_BYTES_MAX = 4 * 1024 * 1024;
/** Maximum size of a manifest that is accepted from a peer. */
const MANIFEST_BYTES_MAX = 1024 * 1024 * 1024;

/** The dependencies of `PeerFiles`. */
export interface PeerFilesParts {
  readonly options: ReplicaOptions;
  readonly loop: ReplicaLoop;
  readonly manifests: ManifestStore;
  readonly storage: PackStorage;
  readonly onFailure: (cause: unknown) => void;
}

const DEAD = "has deleted all its records";

type Chunk = Pick<FileRequest, "name" | "position" | "length">;

/** Requests files from peers, and serves their requests. */
export class PeerFiles {
  readonly #parts: PeerFilesParts;
  /** The requests in flight, by ID. */
  readonly #requests = new Map<number, {
    readonly peer: NodeId;
    readonly settle: (response: FileResponse | undefined) => void;
  }>();
  /** The last request ID. It starts at random, so that a restart repeats none. */
  #lastId: number | undefined;
  #servingCount = 0;
  /** The peer that supplied the last file. It is tried first. */
  #preferredPeer: NodeId | undefined;
  #isStopped = false;

  constructor(parts: PeerFilesParts) {
    this.#parts = parts;
  }

  /** Fetches an encoded manifest. Rejects with `unavailable` if no peer has it. */
  fetchManifest(name: string): Promise<Uint8Array> {
    const length = this.#parts.storage.limits.chunkBytes;
    return this.#tryPeers({ type: "manifest", name }, async (peer) => {
      const chunks: Uint8Array[] = [];
      for (let position = 0; position < MANIFEST_BYTES_MAX;) {
        const chunk = await this.#fetch(peer, { name, position, length });
        chunks.push(chunk);
        position += chunk.length;
        if (chunk.length < length) break;
      }
      return concatBytes(chunks);
    });
  }

  /**
   * Copies a pack to this node's disk, and verifies its checksum. Rejects with
   * `unavailable` if no peer has an intact copy, or with the error of the disk.
   * The error's `details.kind` is "dead_pack" if a peer no longer needs the pack.
   */
  copyPack(pack: Pack, pause: Pause): Promise<void> {
    return this.#tryPeers(
      { type: "pack", name: pack.name },
      (peer) =>
        this.#parts.storage.writeLocal(
          pack.name,
          this.#streamPack(peer, pack, pause),
        ),
    );
  }

  async *#streamPack(
    peer: NodeId,
    { name, sizeBytes, checksum }: Pack,
    pause: Pause,
  ): AsyncGenerator<Uint8Array> {
    const { chunkBytes } = this.#parts.storage.limits;
    const inFlight: Promise<Uint8Array>[] = [];
    let [position, actualChecksum] = [0, 0];
    while (position < sizeBytes || inFlight.length > 0) {
      while (position < sizeBytes && inFlight.length < CHUNKS_IN_FLIGHT) {
        const length = Math.min(chunkBytes, sizeBytes - position);
        const chunk = this.#fetch(peer, { name, position, length });
        // The failure of an earlier chunk abandons this one.
        chunk.catch(() => undefined);
        inFlight.push(chunk);
        position += length;
      }
      const chunk = await inFlight.shift()!;
      actualChecksum = crc32(chunk, actualChecksum);
      yield chunk;
      await pause();
    }
    if (actualChecksum !== checksum) throw new PeerError("has a damaged copy");
  }

  /** Runs `attempt` with each peer until it does not fail with a `PeerError`. */
  async #tryPeers<T>(
    { type, name }: {
      readonly type: "manifest" | "pack";
      readonly name: string;
    },
    attempt: (peer: NodeId) => Promise<T>,
  ): Promise<T> {
    const { configuration, id, leaderId } = this.#parts.loop.raft.status;
    const names = new Map(configuration.members.map((m) => [m.id, m.name]));
    const preferred = [this.#preferredPeer, leaderId];
    const problems: string[] = [];
    let kind = "not_copied";
    for (const peer of new Set([...preferred, ...names.keys()])) {
      if (peer === undefined || peer === id) continue;
      try {
        if (peer !== this.#leaderId) await this.#probe(peer, name);
        const result = await attempt(peer);
        this.#preferredPeer = peer === leaderId ? undefined : peer;
        return result;
      } catch (error) {
        if (!(error instanceof PeerError)) throw error;
        if (peer === this.#preferredPeer) this.#preferredPeer = undefined;
        if (error.message === DEAD) kind = "dead_pack";
        problems.push(`${names.get(peer) ?? peer} ${error.message}`);
      }
    }
    throw new ProglogError(
      "unavailable",
      `Cannot copy ${type} ${name}: ${
        problems.join(", ") || "there is no other node"
      }`,
      { details: { kind } },
    );
  }

  /**
   * Throws unless a peer responds promptly to a tiny request. The timeouts of a
   * transfer allow for a slow link, and are too long for a peer that is down: a
   * follower cannot catch up until it has the files.
   */
  async #probe(peer: NodeId, name: string): Promise<void> {
    const timeoutMs = getElectionTimeoutMs(this.#parts.options);
    for (let attempt = 0; attempt < PROBES_MAX; attempt++) {
      if (this.#isStopped) throw stoppingError();
      const chunk = { name, position: 0, length: 1 };
      if (await this.#request(peer, chunk, timeoutMs) !== undefined) return;
    }
    throw new PeerError("does not respond");
  }

  get #leaderId(): NodeId | undefined {
    return this.#parts.loop.leadership.leaderId;
  }

  async #fetch(peer: NodeId, chunk: Chunk): Promise<Uint8Array> {
    const wasLeader = peer === this.#leaderId;
    const timeoutMs = getElectionTimeoutMs(this.#parts.options);
    for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
      if (this.#isStopped) throw stoppingError();
      const response = await this.#request(
        peer,
        chunk,
        timeoutMs * TIMEOUT_GROWTH ** attempt,
      );
      if (response?.state === "found") return response.bytes;
      if (response?.state === "dead") throw new PeerError(DEAD);
      if (response !== undefined) throw new PeerError("does not have it");
      if (wasLeader && peer !== this.#leaderId) break;
    }
    throw new PeerError("does not respond");
  }

  /** Sends one request. Resolves to undefined after the timeout. */
  #request(
    peer: NodeId,
    chunk: Chunk,
    timeoutMs: number,
  ): Promise<FileResponse | undefined> {
    const { network, nodeId, group, scheduler, random } = this.#parts.options;
    const id = this.#lastId = (this.#lastId ?? random.nextU32()) + 1;
    return new Promise((resolve) => {
      const settle = (response: FileResponse | undefined): void => {
        cancel();
        this.#requests.delete(id);
        resolve(response);
      };
      const cancel = scheduler.after(timeoutMs, () => settle(undefined));
      this.#requests.set(id, { peer, settle });
      const envelope = { group, from: nodeId, to: peer, id };
      network.sendRepair(
        peer,
        encodeRepairMessage({ kind: "file_request", ...envelope, ...chunk }),
      );
    });
  }

  /** Handles a request or response from a peer. */
  receive(message: FileRequest | FileResponse): void {
    if (message.kind === "file_response") {
      const request = this.#requests.get(message.id);
      if (request?.peer === message.from) request.settle(message);
      return;
    }
    if (this.#servingCount >= SERVING_MAX) return;
    this.#servingCount += 1;
    this.#serve(message).catch(this.#parts.onFailure)
      .finally(() => this.#servingCount -= 1);
  }

  async #serve(request: FileRequest): Promise<void> {
    const bytes = await this.#read(request);
    if (this.#isStopped) return;
    const { group, from: to, to: from, id } = request;
    this.#parts.options.network.sendRepair(
      to,
      encodeRepairMessage({
        kind: "file_response",
        ...{ group, from, to, id },
        state: bytes !== undefined
          ? "found"
          : this.#parts.storage.removedDead.has(request.name)
          ? "dead"
          : "not_found",
        bytes: bytes ?? EMPTY_BYTES,
      }),
    );
  }

  async #read(chunk: Chunk): Promise<Uint8Array | undefined> {
    const { manifests: { stored }, storage } = this.#parts;
    const { name, position, length } = chunk;
    if (!isPackName(name) || length > CHUNK_BYTES_MAX) return undefined;
    if (name === stored.manifest.name) {
      return stored.bytes.subarray(position, position + length);
    }
    try {
      return await storage.files.read(name, chunk);
    } catch (error) {
      if (!isProglogError(error)) throw error;
      return undefined;
    }
  }

  /** Fails the requests in flight. */
  stop(): void {
    this.#isStopped = true;
    for (const { settle } of [...this.#requests.values()]) settle(undefined);
  }
}

/** A failure of one peer, after which the next one is tried. */
class PeerError extends ProglogError {
  constructor(problem: string) {
    super("unavailable", problem);
  }
}
