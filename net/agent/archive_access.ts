/** An agent's access to object stores, with counters for its metrics. */
import type { ArchiveAddress, ObjectStore } from "../../core/object_store.ts";
import type { PackOptions } from "../../core/replica/packs/types.ts";
import { getEnv } from "../os/process.ts";
import { compress, decompress } from "../os/zstd.ts";
import { createObjectStoreStats, openObjectStore } from "../store/open.ts";
import type { StoreSettings } from "../store/types.ts";
import type { Logger } from "../telemetry/logger.ts";

/**
 * The time after which a stalled request of a probe fails, unless the settings
 * have a timeout. It is short, so that the operator receives the cause before
 * the call's deadline.
 */
const PROBE_STALL_TIMEOUT_MS = 3_000;

/** Opens object stores with the credentials in the agent's environment. */
export class ArchiveAccess {
  /** The requests to the cluster's archive since the agent started. */
  readonly stats = createObjectStoreStats();
  /** The codec and the archive with which a replica writes and reads packs. */
  readonly packOptions: Pick<PackOptions, "compression" | "openArchive"> = {
    compression: { compress, decompress },
    openArchive: (address) => this.open(address),
  };
  readonly #logger: Pick<Logger, "warn">;
  readonly #settings: StoreSettings;

  constructor(logger: Pick<Logger, "warn">, settings: StoreSettings = {}) {
    this.#logger = logger;
    this.#settings = settings;
  }

  /** Opens the cluster's archive. */
  open(address: ArchiveAddress): ObjectStore {
    return openObjectStore(address, {
      ...this.#settings,
      getEnv,
      stats: this.stats,
      onWarning: (warning) =>
        this.#logger.warn("the archive needs attention", { warning }),
    });
  }

  /** Opens a store for a probe, whose requests are not counted. */
  openForProbe(
    address: ArchiveAddress,
    onWarning: (message: string) => void,
  ): ObjectStore {
    return openObjectStore(address, {
      ...this.#settings,
      getEnv,
      onWarning,
      stallTimeoutMs: this.#settings.stallTimeoutMs ?? PROBE_STALL_TIMEOUT_MS,
    });
  }
}
