/**
 * Copies packs, manifests and their parts between the nodes of a group, in chunks. The
 * messages are those of repair/messages.ts, and may be lost.
 */
import { concatBytes, EMPTY_BYTES } from "../../bytes/bytes.ts";
import { crc32 } from "../../bytes/crc32.ts";
import { isProglogError, ProglogError } from "../../errors.ts";
import type { ErrorKind } from "../../error_kinds.ts";
import type { ByteRange } from "../../object_store.ts";
import type { PackSource } from "../../pack/block_cache.ts";
import type { Pack } from "../../pack/manifest.ts";
import { isPackName } from "../../pack/names.ts";
import { damagedPackError } from "../../pack/pack_format.ts";
import type { Pause } from "../../pack/run.ts";
import type { NodeId } from "../../raft/configuration.ts";
import type { ReplicaLoop } from "../loop/replica_loop.ts";
import {
  encodeRepairMessage,
  type FileRequest,
  type FileResponse,
} from "../repair/messages.ts";
import type { ReplicaOptions } from "../types.ts";
import { type Chunk, ChunkRequests } from "./chunk_requests.ts";
import type { ManifestStore } from "../pack_store/manifest_store.ts";
import type { PackStorage } from "../pack_store/pack_storage.ts";

/** The number of chunks of one pack that are requested at a time. */
const CHUNKS_IN_FLIGHT = 4;
/** The number of pings that a peer other than the leader may leave unanswered. */
const PINGS_MAX = 2;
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
const NOT_FOUND = "does not have it";
const SILENT = "does not respond";

/** Requests files from peers, and serves their requests. */
export class PeerFiles {
  readonly #parts: PeerFilesParts;
  readonly #requests: ChunkRequests;
  #servingCount = 0;
  /** The peer that supplied the last file. It is tried before other followers. */
  #preferredPeer: NodeId | undefined;
  /**
   * The leader, if it did not respond to its last request. Otherwise the leader is
   * tried first: an election reveals its failure, but nothing reveals a follower's.
   */
  #silentLeader: NodeId | undefined;
  #isStopped = false;

  constructor(parts: PeerFilesParts) {
    this.#parts = parts;
    this.#requests = new ChunkRequests(parts.options);
  }

  /** Fetches a manifest or a part. Rejects with `unavailable` if no peer has it. */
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

  /**
   * Returns a source of packs for each other member. A read rejects with `corrupt`
   * only if the peer responds that it lacks the bytes.
   */
  listPackSources(): PackSource[] {
    const { configuration, id } = this.#parts.loop.raft.status;
    return configuration.members.filter((member) => member.id !== id)
      .map((member) => ({
        read: (pack, range) =>
          this.#readRange(member.id, pack, range).catch((cause) => {
            if (!(cause instanceof PeerError)) throw cause;
            const problem = `${member.name} ${cause.message}`;
            if (cause.message === NOT_FOUND) {
              throw damagedPackError(pack, problem);
            }
            throw new ProglogError(
              "unavailable",
              `Cannot check every copy of pack ${pack.name}: ${problem}`,
            );
          }),
      }));
  }

  async #readRange(
    peer: NodeId,
    { name }: Pack,
    range: ByteRange,
  ): Promise<Uint8Array> {
    const { chunkBytes } = this.#parts.storage.limits;
    const end = range.position + range.length;
    const chunks: Uint8Array[] = [];
    await this.#probe(peer, name);
    for (let { position } = range; position < end; position += chunkBytes) {
      const length = Math.min(chunkBytes, end - position);
      chunks.push(await this.#fetch(peer, { name, position, length }));
    }
    return concatBytes(chunks);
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
    if (this.#silentLeader !== leaderId) this.#silentLeader = undefined;
    const preferred = this.#silentLeader === undefined
      ? [leaderId, this.#preferredPeer]
      : [this.#preferredPeer, leaderId];
    const problems: string[] = [];
    let kind: ErrorKind = "not_copied";
    for (const peer of new Set([...preferred, ...names.keys()])) {
      if (peer === undefined || peer === id) continue;
      try {
        if (peer !== this.#leaderId) await this.#probe(peer, name);
        const result = await attempt(peer);
        if (peer === leaderId) this.#silentLeader = undefined;
        else this.#preferredPeer = peer;
        return result;
      } catch (error) {
        if (!(error instanceof PeerError)) throw error;
        if (peer === this.#preferredPeer) this.#preferredPeer = undefined;
        if (peer === leaderId && error.message === SILENT) {
          this.#silentLeader = peer;
        }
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
   * Throws unless a peer responds promptly to a tiny request. The deadline of a
   * transfer allows for a slow link, and is too long for a peer that is down: a
   * follower cannot catch up until it has the files.
   */
  async #probe(peer: NodeId, name: string): Promise<void> {
    for (let attempt = 0; attempt < PINGS_MAX; attempt++) {
      if (await this.#requests.ping(peer, { name, position: 0 })) return;
    }
    throw new PeerError(SILENT);
  }

  get #leaderId(): NodeId | undefined {
    return this.#parts.loop.leadership.leaderId;
  }

  async #fetch(peer: NodeId, chunk: Chunk): Promise<Uint8Array> {
    const initialLeaderId = this.#leaderId;
    // Give up on a late peer if it was deposed, or if another has been elected.
    const shouldWait = (): boolean =>
      this.#leaderId === undefined
        ? peer !== initialLeaderId
        : this.#leaderId === initialLeaderId || this.#leaderId === peer;
    const response = await this.#requests.request(peer, chunk, shouldWait);
    if (response === undefined) throw new PeerError(SILENT);
    if (response.state === "found") return response.bytes;
    throw new PeerError(response.state === "dead" ? DEAD : NOT_FOUND);
  }

  /** Handles a request or response from a peer. */
  receive(message: FileRequest | FileResponse): void {
    if (message.kind === "file_response") {
      return this.#requests.receive(message);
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
    const { bytes } = name === stored.manifest.name
      ? stored
      : stored.parts?.find((part) => part.name === name) ?? {};
    if (bytes !== undefined) return bytes.subarray(position, position + length);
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
    this.#requests.stop();
  }
}

/** A failure of one peer, after which the next one is tried. */
class PeerError extends ProglogError {
  constructor(problem: string) {
    super("unavailable", problem);
  }
}
