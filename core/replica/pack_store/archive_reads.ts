/**
 * Reads packs from the archive, and distinguishes an outage from the failure of
 * one object. The error of a read is not enough for that, because a store
 * returns the same errors in both cases. After a failure, a probe therefore
 * requests a key that does not exist. If the store responds, it is available,
 * and only that pack is affected.
 */
import type { Clock } from "../../env.ts";
import { isProglogError, ProglogError } from "../../errors.ts";
import type { ByteRange, ObjectStore } from "../../object_store.ts";
import type { Pack } from "../../pack/manifest.ts";
import { packKey } from "../../pack/names.ts";
import { damagedPackError } from "../../pack/pack_format.ts";

/**
 * The time after a failed probe during which `read` fails at once. Otherwise a scan
 * of many logs would wait for a timeout for each of them.
 */
const FAIL_FAST_MS = 1_000;
/**
 * Maximum number of retries of a read before its pack is considered unreadable.
 * In a store that fails at random, two failures in a row are common.
 */
const REPEATS_MAX = 3;
/** The time after which a read that has been repeated once is not repeated again. */
const REPEAT_WINDOW_MS = 5_000;
/** The time after which a read that has not ended counts as stalled. */
const STALL_MS = 500;
/** The name that a probe asks for. It is not a valid name of a pack. */
const PROBE_NAME = "probe";

/** The dependencies of `ArchiveReads`. */
export interface ArchiveReadsParts {
  readonly clock: Clock;
  readonly storage: { readonly prefix: string; getArchive(): ObjectStore };
}

/** A replica's reads of archived packs. */
export class ArchiveReads {
  readonly #parts: ArchiveReadsParts;
  /** The last error of an outage, until a request succeeds. */
  #outage: { readonly error: ProglogError; readonly atMs: number } | undefined;
  #probing: Promise<boolean> | undefined;
  /** The calls of `read` that have not ended, oldest first. */
  readonly #pending = new Set<{ readonly startedMs: number }>();

  constructor(parts: ArchiveReadsParts) {
    this.#parts = parts;
  }

  /** Whether a call of `read` is waiting for an archive that is slow or down. */
  get isStalled(): boolean {
    const [oldest] = this.#pending;
    if (oldest === undefined) return false;
    const waitedMs = this.#parts.clock.monotonicMs() - oldest.startedMs;
    return waitedMs >= STALL_MS || this.#outage !== undefined;
  }

  /**
   * Reads a range of a pack. Rejects with `corrupt` if it is missing or short, and
   * otherwise with `unavailable`; `isUnreadableError` tells the two causes apart.
   */
  async read(pack: Pack, range: ByteRange): Promise<Uint8Array> {
    const outage = this.#outage;
    const nowMs = this.#parts.clock.monotonicMs();
    if (outage && nowMs - outage.atMs < FAIL_FAST_MS) throw outage.error;
    // While an outage lasts, the read and the probe wait for the same timeout.
    const probe = outage && this.#probe();
    const read = { startedMs: nowMs };
    this.#pending.add(read);
    try {
      return await this.readOnce(pack, range);
    } catch (error) {
      return await this.diagnose(error, { pack, range, probe });
    } finally {
      this.#pending.delete(read);
    }
  }

  /** Sends one request, even during an outage. Its error is not diagnosed. */
  async readOnce(pack: Pack, range: ByteRange): Promise<Uint8Array> {
    try {
      const store = this.#parts.storage.getArchive();
      const bytes = await store.get(packKey(pack), range);
      this.#outage = undefined;
      if (bytes.length === range.length) return bytes;
      throw new ProglogError("corrupt", "its object is too short");
    } catch (cause) {
      if (!isProglogError(cause)) throw cause;
      if (cause.code === "not_found" || cause.code === "corrupt") {
        throw damagedPackError(pack, cause.message, cause);
      }
      // The reader's own permissions and arguments are not at fault.
      throw new ProglogError("unavailable", cause.message, {
        outcome: "not_done",
        details: { kind: "archive" },
        cause,
      });
    }
  }

  /**
   * Handles the error of `readOnce`. It retries the read while the archive is
   * available, and reports the pack as unreadable if the read keeps failing.
   */
  async diagnose(
    firstError: unknown,
    { pack, range, probe }: {
      readonly pack: Pack;
      readonly range: ByteRange;
      readonly probe?: Promise<boolean> | undefined;
    },
  ): Promise<Uint8Array> {
    const { clock } = this.#parts;
    const deadlineMs = clock.monotonicMs() + REPEAT_WINDOW_MS;
    for (let [error, count] = [firstError, 0];; count++) {
      if (!isArchiveError(error)) throw error;
      if (!await (count === 0 && probe ? probe : this.#probe())) {
        this.#outage = { error, atMs: clock.monotonicMs() };
        throw error;
      }
      this.#outage = undefined;
      const isLate = count > 0 && clock.monotonicMs() > deadlineMs;
      if (count === REPEATS_MAX || isLate) throw unreadableError(pack, error);
      try {
        return await this.readOnce(pack, range);
      } catch (nextError) {
        error = nextError;
      }
    }
  }

  /** Resolves to whether the archive responds. Concurrent calls share a request. */
  #probe(): Promise<boolean> {
    return this.#probing ??= this.#sendProbe()
      .finally(() => this.#probing = undefined);
  }

  async #sendProbe(): Promise<boolean> {
    const { storage } = this.#parts;
    try {
      const key = packKey({ home: storage.prefix, name: PROBE_NAME });
      await storage.getArchive().get(key, { position: 0, length: 1 });
      return true;
    } catch (error) {
      if (!isProglogError(error)) throw error;
      return error.code === "not_found";
    }
  }
}

/** Reports whether an error says that the archive is up, but fails to read a pack. */
export function isUnreadableError(error: unknown): error is ProglogError {
  return isArchiveError(error) && "pack" in error.details;
}

function unreadableError({ name }: Pack, cause: ProglogError): ProglogError {
  return new ProglogError("unavailable", cause.message, {
    outcome: "not_done",
    details: { ...cause.details, pack: name },
    cause,
  });
}

function isArchiveError(error: unknown): error is ProglogError {
  return isProglogError(error, "unavailable") &&
    error.details["kind"] === "archive";
}
