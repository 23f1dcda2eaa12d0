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
import { crc32 } from "../../../core/crc32.ts";
import { replaceFileDurably } from "../../../core/directories.ts";
import type { Disk } from "../../../core/env.ts";
import { isProglogError } from "../../../core/errors.ts";
import type { Host } from "../host.ts";

const FILE_NAME = "gossip_peers";
const HEADER = /^proglog-gossip-peers 1 ([0-9a-f]{8})\n/;
const COUNT_MAX = 64;
const FILE_BYTES_MAX = 64 * 300;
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
  #cancel: (() => void) | undefined;
  #writing: Promise<void> = Promise.resolve();
  #isFailing = false;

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
   * @param others Whether to keep cached addresses that are not in `seen`. Keep
   *   them while a member is missing, because it may be at one of them.
   */
  update(seen: readonly string[], others: "keep" | "forget"): void {
    const kept = others === "keep" ? this.#addresses : [];
    const updated = [...new Set([...seen.filter(isDialable), ...kept])]
      .slice(0, COUNT_MAX);
    const isSame = new Set(updated).symmetricDifference(
      new Set(this.#addresses),
    ).size === 0;
    if (isSame) return;
    this.#addresses = updated;
    this.#cancel ??= this.#host.scheduler.after(
      WRITE_DELAY_MS,
      () => void this.flush(),
    );
  }

  /** Writes pending changes now. It never rejects. */
  flush(): Promise<void> {
    if (this.#cancel === undefined) return this.#writing;
    this.#cancel();
    this.#cancel = undefined;
    this.#writing = this.#writing.then(() => this.#tryWrite());
    return this.#writing;
  }

  async #tryWrite(): Promise<void> {
    try {
      await this.#write();
      this.#isFailing = false;
    } catch (error) {
      if (!isProglogError(error)) return this.#host.fail(error);
      if (!this.#isFailing) {
        this.#host.logger.warn("cannot save the gossip peer addresses", {
          error,
        });
      }
      this.#isFailing = true;
    }
  }

  #write(): Promise<void> {
    const bytes = new TextEncoder().encode(encode(this.#addresses));
    const path = `${this.#directory}/${FILE_NAME}`;
    return replaceFileDurably(this.#host.disk, path, bytes);
  }

  #read(): readonly string[] {
    const { disk, logger } = this.#host;
    const path = `${this.#directory}/${FILE_NAME}`;
    if (!disk.exists(path)) return [];
    const addresses = decode(readText(disk, path));
    if (addresses === undefined) {
      logger.warn("ignoring the corrupt file of gossip peer addresses", {
        file: path,
      });
    }
    return addresses ?? [];
  }
}

function encode(addresses: readonly string[]): string {
  const body = addresses.map((address) => `${address}\n`).join("");
  return `proglog-gossip-peers 1 ${computeChecksum(body)}\n${body}`;
}

function decode(text: string): string[] | undefined {
  const [header, checksum] = HEADER.exec(text) ?? [];
  if (header === undefined) return undefined;
  const body = text.slice(header.length);
  if (checksum !== computeChecksum(body)) return undefined;
  return body.split("\n").filter(isDialable).slice(0, COUNT_MAX);
}

function computeChecksum(text: string): string {
  return crc32(new TextEncoder().encode(text)).toString(16).padStart(8, "0");
}

function readText(disk: Disk, path: string): string {
  const file = disk.open(path, "existing");
  try {
    const bytes = new Uint8Array(Math.min(file.size(), FILE_BYTES_MAX));
    file.readAt(bytes, 0);
    return new TextDecoder().decode(bytes);
  } finally {
    file.close();
  }
}
