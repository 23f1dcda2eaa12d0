/**
 * The object store of a simulated cluster. It injects outages, temporary damage
 * to packs and the loss of other objects. It checks that no key is ever written with
 * two different contents, that no prefix gets two histories, and that held packs stay.
 */
import { crc32 } from "../../../core/bytes/crc32.ts";
import type {
  ArchiveAddress,
  ObjectStore,
} from "../../../core/object_store.ts";
import { MemoryBucket, NO_STORE_FAULTS } from "../../support/memory_store.ts";
import { Violation } from "./fail.ts";
import { createScheduler, type Machine } from "./host.ts";
import { SeededRandom } from "./random.ts";
import type { StorageOptions } from "./storage_options.ts";
import type { World, WorldNode } from "./world.ts";

/** The address with which the operator enables the archive. */
export const ARCHIVE_ADDRESS: ArchiveAddress = {
  url: "s3://simulated/archive",
  endpoint: "",
  region: "",
};

/** The ID of the node that is restored from the archive. */
export const RESTORED_ID = "restored";

/** The start of the names of the machines that run a copy of the cluster. */
export const TWIN_PREFIX = "twin-";

/** The time without faults within which the owner of a prefix must notice a hold. */
const HOLD_NOTICE_MAX_MS = 2_000;
/** The folders whose objects a leader can write again. */
const REPLACEABLE_FOLDERS = [
  "tail",
  "bases",
  "manifests",
  "parts",
  "receipts",
  "owner",
];
const OUTAGE_MAX_MS = 1_200;
const DAMAGE_MAX_MS = 600;

/** A bucket with faults, shared by all nodes of a run. */
export class SimArchive {
  readonly bucket: MemoryBucket;
  /**
   * The keys of the restore points whose write failed, and took effect only after
   * a sweep had deleted their manifest.
   */
  readonly latePoints = new Set<string>();
  /** The keys of the objects that have been removed or truncated for good. */
  readonly lostKeys = new Set<string>();
  /** Whether a copy of the cluster may write to the archive. */
  mayHaveTwin = false;
  /** The prefixes in which a copy may change nothing except holds and probes. */
  readonly closedToTwin = new Set<string>();
  /** The checksum of each uploaded entry, by prefix and index. */
  readonly #entryChecksums = new Map<string, number>();
  /** The time at which each hold was placed, by key. */
  readonly #holds = new Map<string, number>();
  #faultsEndedAtMs = Infinity;
  readonly #world: World<WorldNode>;
  readonly #options: StorageOptions;
  readonly #random: SeededRandom;
  /** The checksum of each object that has been written, even if it is deleted. */
  readonly #checksums = new Map<string, number>();
  /** The names of the packs that have been damaged at any time. */
  readonly #damagedPacks = new Set<string>();
  /** The names of the objects that sweeps have deleted. */
  readonly #deletedNames = new Set<string>();
  /** The keys that are temporarily reported as missing. */
  readonly #hidden = new Set<string>();
  #lastManifestName = "";
  /** The ID of the cluster whose objects must no longer change. */
  #frozenId: string | undefined;

  constructor(world: World<WorldNode>, seed: number, options: StorageOptions) {
    this.#world = world;
    this.#options = options;
    this.#random = new SeededRandom(seed ^ 0x53b0);
    this.bucket = new MemoryBucket({
      scheduler: createScheduler(world.events),
      random: this.#random.fork(),
      faults: options.storeFaults,
    });
    this.bucket.honoursConditions = options.honoursConditions;
    this.bucket.inject = ({ operation, key }) =>
      operation === "get" && this.#hidden.has(key)
        ? { kind: "fail", code: "not_found" }
        : undefined;
    this.bucket.onEffect = ({ operation, key, client }, bytes) => {
      if (operation === "list") return;
      const [clusterId, kind, name = ""] = key.split("/");
      world.countEvent(`store_${operation}_${kind}`);
      if (operation === "get") return;
      world.addTrace(`${client} ${operation} ${key}`);
      if (name.startsWith("hold-")) return this.#recordHold(key, operation);
      const isClosed = client.startsWith(TWIN_PREFIX) &&
        this.closedToTwin.has(clusterId!);
      if (isClosed && !name.startsWith("probe-")) {
        world.reportViolation(
          new Violation(`Twin: ${client} has changed ${key}`),
        );
      }
      if (operation === "delete" && kind === "packs") this.#checkNotHeld(key);
      if (bytes && kind === "tail") this.#checkHistory(key, bytes);
      if (clusterId === this.#frozenId && client === RESTORED_ID) {
        world.reportViolation(
          new Violation(`Restore: the new cluster has changed ${key}`),
        );
      }
      if (operation === "delete") this.#deletedNames.add(name);
      const manifestName = name.split("-").slice(-3).join("-");
      if (bytes && kind === "bases" && this.#deletedNames.has(manifestName)) {
        this.latePoints.add(key);
      }
      if (bytes === undefined || ["tail", "bases", "owner"].includes(kind!)) {
        return;
      }
      this.#checkWrite(key, bytes);
      if (client.startsWith(TWIN_PREFIX)) return;
      if (kind === "manifests" && name > this.#lastManifestName) {
        this.#lastManifestName = name;
      }
    };
  }

  /**
   * Returns a client for the process on `machine`. Responses wait while the
   * process is paused, and never arrive after it has crashed.
   */
  open(machine: Machine): ObjectStore {
    const store = this.bucket.open(machine.name);
    const deliver = <T>(response: Promise<T>): Promise<T> =>
      new Promise((resolve) => {
        const settle = () => machine.after(0, () => resolve(response));
        response.then(settle, settle);
      });
    return {
      put: (key, bytes, options) => deliver(store.put(key, bytes, options)),
      get: (key, range) => deliver(store.get(key, range)),
      list: (prefix, token) => deliver(store.list(prefix, token)),
      delete: (key) => deliver(store.delete(key)),
      close: () => store.close(),
    };
  }

  /** Makes it a violation for the restored node to change a cluster's objects. */
  freeze(clusterId: string): void {
    this.#frozenId = clusterId;
  }

  /** Schedules faults until the safety phase ends. */
  startFaults(): void {
    const { mode, outageEveryMs, objectDamageEveryMs } = this.#options;
    if (mode !== "archive") return;
    this.#world.every(outageEveryMs, () => this.#disconnect(), this.#random);
    this.#world.every(objectDamageEveryMs, () => this.#damage(), this.#random);
    this.#world.every(
      this.#options.objectLossEveryMs,
      () => this.#lose(),
      this.#random,
    );
  }

  /** Ends all faults. Requests remain slow, and listings keep their page size. */
  stopFaults(): void {
    const { bucket } = this;
    const { delayMaxMs, pageSize } = bucket.faults;
    Object.assign(bucket.faults, NO_STORE_FAULTS, {
      delayMaxMs: Math.min(delayMaxMs, 1),
      pageSize,
    });
    this.#faultsEndedAtMs = this.#world.events.nowMs;
    bucket.isDown = false;
    bucket.unreachableFrom.clear();
  }

  /**
   * Reports whether `node` may fail to read an archived pack: the pack has been
   * damaged, or a later manifest has made it obsolete.
   */
  mayLackPack(node: WorldNode, name: string): boolean {
    const { manifestName = "" } = node.replica?.packStatus ?? {};
    return this.#damagedPacks.has(name) ||
      (this.#deletedNames.has(name) && manifestName < this.#lastManifestName);
  }

  #checkWrite(key: string, bytes: Uint8Array): void {
    const checksum = crc32(bytes);
    const known = this.#checksums.get(key) ?? checksum;
    this.#checksums.set(key, known);
    if (known === checksum) return;
    this.#world.reportViolation(
      new Violation(`Archive: ${key} was written with two different contents`),
    );
  }

  /** Checks that a tail object agrees with all earlier ones under its prefix. */
  #checkHistory(key: string, bytes: Uint8Array): void {
    const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
    // The positions are those of the length, the index and the checksum in docs/contributing/formats.md.
    for (let at = 0; at < bytes.length; at += view.getUint32(at + 16)) {
      const entry = `${key.split("/")[0]} ${view.getBigUint64(at + 24)}`;
      const checksum = view.getUint32(at + 4);
      const known = this.#entryChecksums.get(entry) ?? checksum;
      this.#entryChecksums.set(entry, known);
      if (known === checksum) continue;
      this.#world.reportViolation(
        new Violation(`Archive: ${key} has another history at entry ${entry}`),
      );
    }
  }

  #recordHold(key: string, operation: string): void {
    if (operation === "delete") this.#holds.delete(key);
    else this.#holds.set(key, this.#world.events.nowMs);
  }

  #checkNotHeld(key: string): void {
    const [prefix, , name = ""] = key.split("/");
    for (const [hold, placedAtMs] of this.#holds) {
      const [bound = ""] =
        /\b[0-9a-f]{12}-[0-9a-f]{8}-[0-9a-f]{8}\b/.exec(hold) ?? [];
      const noticedAtMs = Math.max(placedAtMs, this.#faultsEndedAtMs) +
        HOLD_NOTICE_MAX_MS;
      if (
        !hold.startsWith(`${prefix}/`) || name > bound ||
        this.#world.events.nowMs < noticedAtMs
      ) continue;
      this.#world.reportViolation(
        new Violation(`Archive: ${key} was deleted despite ${hold}`),
      );
    }
  }

  /** Removes or truncates one of the newest objects in a folder. */
  #lose(): void {
    const { objects } = this.bucket;
    const folder = this.#random.pick(REPLACEABLE_FOLDERS);
    const keys = this.bucket.keys().filter((key) =>
      key.includes(`/${folder}/`) && !/hold-|source-/.test(key)
    );
    // Only the heads keep two histories apart.
    if (keys.length === 0 || (folder === "owner" && this.#options.twin)) return;
    const key = this.#random.pick(keys.slice(-4));
    // Exemption: a running owner responds by deleting two probes, so only one is lost.
    const isProbe = (key: string) => key.includes("/owner/probe-");
    if (isProbe(key) && this.lostKeys.values().some(isProbe)) return;
    const bytes = objects.get(key)!;
    this.lostKeys.add(key);
    this.#world.recordEvent("object_loss", key);
    if (bytes.length === 0 || this.#random.chance(0.5)) objects.delete(key);
    else objects.set(key, bytes.slice(0, this.#random.below(bytes.length)));
  }

  /** Makes the store unreachable from one machine or from all. */
  #disconnect(): void {
    const { bucket } = this;
    const world = this.#world;
    const name = this.#random.pick([...world.hosts.keys()]);
    const isTotal = this.#random.chance(0.5);
    world.recordEvent("store_outage", isTotal ? "all" : name);
    if (isTotal) bucket.isDown = true;
    else bucket.unreachableFrom.add(name);
    const forMs = this.#random.between({ from: 50, to: OUTAGE_MAX_MS });
    world.events.after(forMs, () => {
      if (isTotal) bucket.isDown = false;
      else bucket.unreachableFrom.delete(name);
    });
  }

  /** Hides or truncates a recent pack, until an operator puts it back. */
  #damage(): void {
    const { objects } = this.bucket;
    const keys = this.bucket.keys().filter((key) => key.includes("/packs/"));
    if (keys.length === 0) return;
    const key = this.#random.pick(keys.slice(-10));
    const name = key.slice(key.lastIndexOf("/") + 1);
    if (this.#damagedPacks.has(name)) return;
    this.#damagedPacks.add(name);
    this.#world.recordEvent("object_damage", key);
    const bytes = objects.get(key)!;
    if (this.#random.chance(0.5)) this.#hidden.add(key);
    else objects.set(key, bytes.slice(0, this.#random.below(bytes.length)));
    const forMs = this.#random.between({ from: 50, to: DAMAGE_MAX_MS });
    this.#world.events.after(forMs, () => {
      this.#hidden.delete(key);
      if (objects.has(key)) objects.set(key, bytes);
    });
  }
}
