/**
 * Tracks the newest published manifest, which this node may not have installed. A
 * sweep waits only for a majority, so it can delete archived packs that this
 * node's own manifest still lists. Such a pack is replaced, not lost.
 */
import type { Sections } from "../../cluster/sections.ts";
import type { Pack } from "../../pack/manifest.ts";
import type { EncodedManifest } from "../../pack/manifest_codec.ts";
import { LOCAL } from "../../pack/names.ts";
import type { StorageReport } from "../../raft/messages.ts";
import { getElectionTimeoutMs } from "../election_timeout.ts";
import type { ReplicaOptions } from "../types.ts";
import type { ManifestStore } from "./manifest_store.ts";

/** The number of election timeouts for which a leader's report is current. */
const REPORT_TTL_ELECTION_TIMEOUTS = 2;

/** The dependencies of `NewestManifest`. */
export interface NewestManifestParts {
  readonly options: ReplicaOptions;
  readonly sections: Sections;
  readonly manifests: ManifestStore;
  readonly loop: { readonly isCurrentLeader: boolean };
}

/** A replica's knowledge of the newest published manifest. */
export class NewestManifest {
  readonly #parts: NewestManifestParts;
  /** The manifest in the last report of a leader, and the time of that report. */
  #reported = { name: "", atMs: -Infinity };
  #fetched: EncodedManifest | undefined;

  constructor(parts: NewestManifestParts) {
    this.#parts = parts;
  }

  /** Records the report in a heartbeat of the current leader. */
  recordLeaderReport(report: StorageReport | undefined): void {
    this.#reported = {
      name: report?.packs?.manifestName ?? "",
      atMs: this.#parts.options.clock.monotonicMs(),
    };
  }

  /** The published manifest that was last fetched, until this node has a later one. */
  get fetched(): EncodedManifest | undefined {
    const { name } = this.#parts.manifests.stored.manifest;
    if ((this.#fetched?.manifest.name ?? "") <= name) this.#fetched = undefined;
    return this.#fetched;
  }

  /** Records a published manifest that this node has fetched. */
  recordFetched(manifest: EncodedManifest): void {
    this.#fetched = manifest;
  }

  /**
   * Reports whether a sweep of the archive may have deleted a pack. This is
   * true for every archived pack, unless this node has the newest manifest and
   * the pack is listed in it.
   */
  mayOmit({ name, home }: Pack): boolean {
    if (home === LOCAL) return false;
    const newestName = this.#findName();
    if (newestName === undefined) return true;
    const { current } = this.#parts.manifests;
    if (current.name >= newestName) return !current.packs.has(name);
    const fetched = this.fetched?.manifest;
    return fetched === undefined || fetched.name < newestName ||
      !fetched.packs.has(name);
  }

  /**
   * Returns the name of the newest manifest, or undefined if this node has no
   * contact with a leader.
   */
  #findName(): string | undefined {
    const { options, sections, loop } = this.#parts;
    const { published } = sections.storage;
    if (loop.isCurrentLeader) return published.name;
    const { name, atMs } = this.#reported;
    const ttlMs = REPORT_TTL_ELECTION_TIMEOUTS * getElectionTimeoutMs(options);
    if (options.clock.monotonicMs() - atMs >= ttlMs) return undefined;
    // This node may not have applied the command that published it.
    return name > published.name ? name : published.name;
  }
}
