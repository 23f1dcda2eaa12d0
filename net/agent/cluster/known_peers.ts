/**
 * Caches the gossip addresses of other nodes in the data directory, so that a
 * node can rejoin if it has no seeds or its seeds are gone. A corrupt file or a
 * failed write is logged and otherwise ignored.
 *
 * The file format is:
 *
 *   proglog-gossip-peers 1 CRC\n     CRC-32 of the rest, as 8 hex digits
 *   HOST:PORT\n ...                  up to 64 lines, best candidates first
 *
 * The file is replaced atomically, one second after the addresses change.
 */
import { isDialable } from "../../../core/address.ts";
import { replaceFileDurably } from "../../../core/disk/directories.ts";
import { isProglogError } from "../../../core/errors.ts";
import type { Host } from "../host.ts";
import { encodeCheckedText, readCheckedText } from "./checked_text_file.ts";

/** The name of the file in the data directory. */
export const KNOWN_PEERS_FILE = "gossip_peers";
const FORMAT = "proglog-gossip-peers 1";
const ADDRESSES_MAX = 64;
const WRITE_DELAY_MS = 1_000;

/** The subset of `Host` that `KnownPeers` uses. */
export type KnownPeersHost = Pick<
  Host,
  "disk" | "logger" | "scheduler" | "fail"
>;

/**
 * The cached gossip addresses of other nodes. The constructor loads them from
 * disk.
 */
export class KnownPeers {
  readonly #host: KnownPeersHost;
  readonly #directory: string;
  #addresses: readonly string[];
  #cancelWriteTimer: (() => void) | undefined;
  #pendingWrite: Promise<void> = Promise.resolve();
  #hasWriteFailed = false;

  constructor(
    host: KnownPeersHost,
    directory: string,
  ) {
    this.#host = host;
    this.#directory = directory;
    this.#addresses = this.#read();
  }

  /** The cached addresses, each as "host:port". */
  get addresses(): readonly string[] {
    return this.#addresses;
  }

  /**
   * Records the addresses that gossip currently reports, and schedules a write
   * if the set has changed.
   *
   * @param stalePolicy Whether to keep cached addresses that are not in
   * `currentAddresses`. Keep them while a member is missing, because it may be
   * at one of them.
   */
  update(
    currentAddresses: readonly string[],
    stalePolicy: "keep" | "forget",
  ): void {
    const keptAddresses = stalePolicy === "keep" ? this.#addresses : [];
    const updated = [
      ...new Set([...currentAddresses.filter(isDialable), ...keptAddresses]),
    ]
      .slice(0, ADDRESSES_MAX);
    const isUnchanged = new Set(updated).symmetricDifference(
      new Set(this.#addresses),
    ).size === 0;
    if (isUnchanged) return;
    this.#addresses = updated;
    this.#cancelWriteTimer ??= this.#host.scheduler.after(
      WRITE_DELAY_MS,
      () => void this.flush(),
    );
  }

  /** Writes pending changes now. It never rejects. */
  flush(): Promise<void> {
    if (this.#cancelWriteTimer === undefined) return this.#pendingWrite;
    this.#cancelWriteTimer();
    this.#cancelWriteTimer = undefined;
    this.#pendingWrite = this.#pendingWrite.then(() => this.#tryWrite());
    return this.#pendingWrite;
  }

  async #tryWrite(): Promise<void> {
    try {
      await this.#write();
      this.#hasWriteFailed = false;
    } catch (error) {
      if (!isProglogError(error)) return this.#host.fail(error);
      if (!this.#hasWriteFailed) {
        this.#host.logger.warn("cannot save the gossip peer addresses", {
          error,
        });
      }
      this.#hasWriteFailed = true;
    }
  }

  #write(): Promise<void> {
    const bytes = new TextEncoder().encode(encode(this.#addresses));
    const path = `${this.#directory}/${KNOWN_PEERS_FILE}`;
    return replaceFileDurably(this.#host.disk, path, bytes);
  }

  #read(): readonly string[] {
    const { disk, logger } = this.#host;
    const path = `${this.#directory}/${KNOWN_PEERS_FILE}`;
    if (!disk.exists(path)) return [];
    const body = readCheckedText(disk, { path, format: FORMAT });
    if (body === undefined) {
      logger.warn("ignoring the corrupt file of gossip peer addresses", {
        file: path,
      });
    }
    return body?.split("\n").filter(isDialable).slice(0, ADDRESSES_MAX) ?? [];
  }
}

function encode(addresses: readonly string[]): string {
  const body = addresses.map((address) => `${address}\n`).join("");
  return encodeCheckedText(FORMAT, body);
}
