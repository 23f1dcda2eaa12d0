/**
 * Runs one job of the leader. A job writes new packs from old entries and old
 * packs, and then a manifest. The leader checks the result like any other node,
 * publishes the manifest with a command, and installs it.
 *
 * Invariants:
 * 1. Packs, parts and manifest are durable before the manifest is published.
 * 2. A job publishes only in the term, and under the prefix, in which it began.
 * 3. The output of a job is deleted only if its manifest cannot be published.
 * 4. No job starts while the command of an earlier one may still be committed.
 */
import { writeManifest } from "../../archive/manifests.ts";
import { assert } from "../../assert.ts";
import { encodeStorageCommand } from "../../cluster/storage/storage_state.ts";
import { isProglogError, ProglogError } from "../../errors.ts";
import { logIndex } from "../../ids.ts";
import type { CompactionTimes } from "../../pack/compaction/compactor.ts";
import type { Manifest } from "../../pack/manifest.ts";
import {
  type EncodedManifest,
  encodeManifest,
} from "../../pack/manifest_codec.ts";
import { applyManifestChange } from "../../pack/manifest_editor.ts";
import { splitManifest } from "../../pack/manifest_splitter.ts";
import {
  type Home,
  LOCAL,
  NameSequence,
  packKey,
  partKey,
} from "../../pack/names.ts";
import type { Pause } from "../../pack/run.ts";
import { notLeaderError, rejectedError } from "../errors.ts";
import type { ReplicaLoop } from "../loop/replica_loop.ts";
import type { MissingRecords } from "../health/missing_records.ts";
import type { TaskCommands } from "../proposals/task_commands.ts";
import type {
  ManifestInstaller,
  ManifestInstallerParts,
} from "./manifest_installer.ts";
import { EntryScan } from "./entry_scan.ts";
import type { PackJobBackoff } from "./pack_job_backoff.ts";
import { PackJobOutput } from "./pack_job_output.ts";
import type { PackJobReason } from "./types.ts";
import { JobOutput, type WorkerJob } from "./worker/job_host.ts";
import type { RewriteSpec } from "./worker/messages.ts";

/** The size from which a manifest is split, as a number of parts. */
const WHOLE_MANIFEST_PARTS_MAX = 4;

/** The dependencies of `PackJobRunner`. */
export interface PackJobRunnerParts extends ManifestInstallerParts {
  readonly loop: ReplicaLoop;
  readonly missing: MissingRecords;
  readonly commands: TaskCommands;
  readonly manifestInstaller: ManifestInstaller;
  readonly backoff: PackJobBackoff;
  readonly expiryClock: Pick<CompactionTimes, "getStampMs">;
  readonly archive: {
    readonly isChangingAddress: boolean;
    confirmOwnership(prefix: string): Promise<void>;
  };
}

/** The work of one job. */
export interface PackJob {
  readonly reason: PackJobReason;
  /** The last entry to pack, if entries are to be packed. */
  readonly toIndex?: number;
  /** The level of the new packs. Defaults to 0. */
  readonly level?: number;
  /** Whether the output is local even if there is an archive. */
  readonly isLocal?: boolean;
  readonly rewrite?: Rewrite;
}

/** The rewrite of old packs by a job. */
export interface Rewrite extends Pick<WorkerJob, "clock" | "peers"> {
  readonly spec: RewriteSpec;
  /** Selects the input from the manifest on which the job builds. */
  readonly listInput: (manifest: Manifest) => WorkerJob["input"];
  /** Inspects the worker's output. If it throws, the job fails. */
  readonly onOutput?: (output: JobOutput, pause: Pause) => Promise<void> | void;
  /** Returns the error with which the job fails if the worker rejects. */
  readonly mapError?: (error: unknown) => unknown;
}

/** The settings of one attempt at a job. */
interface Attempt {
  readonly names: NameSequence;
  /** The home of the new packs and of the manifest. */
  readonly home: Home;
  /** The published manifest, unless this node could not install it. */
  readonly base: EncodedManifest | undefined;
  /** Pauses, and throws if the job can no longer be published. */
  readonly pause: Pause;
}

/** Runs the jobs of a replica, one at a time. */
export class PackJobRunner {
  readonly #parts: PackJobRunnerParts;
  readonly #output: PackJobOutput;
  #names: NameSequence | undefined;
  #runningJob: PackJobReason | undefined;
  #lastError: ProglogError | undefined;

  constructor(parts: PackJobRunnerParts) {
    this.#parts = parts;
    this.#output = new PackJobOutput(parts.storage);
  }

  /** The reason for the running job, if any. */
  get runningJob(): PackJobReason | undefined {
    return this.#runningJob;
  }

  /** Whether the last job has failed. */
  get hasFailed(): boolean {
    return this.#lastError !== undefined;
  }

  /** Whether this node is the leader, knows which records are live, and has them. */
  get isAble(): boolean {
    const { loop, sections, missing, storage } = this.#parts;
    return loop.isWritableLeader && !sections.isSuspended &&
      !missing.mayExist &&
      (sections.storage.archive === undefined || storage.prefix !== "");
  }

  /** Runs a job, and resolves when this node has installed its manifest. */
  async run(job: PackJob, pause: Pause): Promise<void> {
    const { counters, backoff, storage, commands } = this.#parts;
    commands.checkNoneOverdue();
    await this.#output.checkRoom(this.#lastError);
    assert(this.#runningJob === undefined, "A job is already running");
    assert(
      (job.toIndex ?? 0) <= this.#parts.pendingEntries.applied.index,
      "A job must pack only applied entries",
    );
    this.#runningJob = job.reason;
    try {
      await this.#execute(job, this.#createAttempt(job, pause));
      this.#lastError = undefined;
      backoff.recordSuccess(job.reason);
      counters.jobs.set(job.reason, (counters.jobs.get(job.reason) ?? 0) + 1);
    } catch (error) {
      if (!isProglogError(error)) throw error;
      this.#lastError = error;
      // The next job avoids a pack that this one has found to be damaged.
      const willRecur = error.code !== "not_leader" &&
        !storage.damaged.has(`${error.details["pack"]}`);
      if (this.#output.hasUploaded && willRecur) {
        backoff.recordFailure(job.reason, error);
      }
      this.#output.abandon();
      throw error;
    } finally {
      this.#runningJob = undefined;
    }
  }

  /** Attempts to delete the output of failed jobs. No job may be running. */
  async cleanUp(): Promise<void> {
    assert(this.#runningJob === undefined, "Cannot clean up during a job");
    await this.#output.deleteAbandoned();
  }

  #createAttempt(job: PackJob, pauseTask: Pause): Attempt {
    const { storage, leadership, sections, manifests, options } = this.#parts;
    if (this.#names?.term !== leadership.term) {
      this.#names = new NameSequence(leadership.term, options.random);
    }
    const names = this.#names;
    const { published, archive: address } = sections.storage;
    const { stored } = manifests;
    const base = stored.manifest.name === published.name ? stored : undefined;
    // A replacement of a local manifest is local too, even if there is an archive.
    const isLocal = job.isLocal ||
      (base === undefined && published.home === LOCAL);
    const home = isLocal ? LOCAL : storage.home;
    const pause: Pause = () => {
      if (!this.isAble || leadership.term !== names.term) {
        throw notLeaderError(leadership.leaderId);
      }
      const hasMoved = home !== storage.prefix ||
        sections.storage.archive !== address ||
        this.#parts.archive.isChangingAddress;
      const isOutdated = sections.storage.published.name !== published.name ||
        (home !== LOCAL && hasMoved);
      if (!isOutdated) return pauseTask();
      throw new ProglogError(
        "conflict",
        "Cannot finish the job: the cluster's manifest, prefix or archive address has changed",
      );
    };
    return { names, home, base, pause };
  }

  async #execute(job: PackJob, attempt: Attempt): Promise<void> {
    const { manifestInstaller, localPacks, archive } = this.#parts;
    const { home, pause } = attempt;
    await localPacks.removeUnlisted();
    if (home !== LOCAL) await archive.confirmOwnership(home);
    const encoded = await this.#encode(
      await this.#build(job, attempt),
      attempt,
    );
    await manifestInstaller.check(encoded.manifest, pause);
    if (home !== LOCAL) {
      await this.#upload(encoded, attempt);
      // A share may have been unmounted, or the prefix lost, during the job.
      await archive.confirmOwnership(home);
    }
    await this.#publish(encoded.manifest, attempt);
    await manifestInstaller.commit(encoded);
  }

  /** Writes the packs of a job, and returns the manifest that lists them. */
  async #build(job: PackJob, attempt: Attempt): Promise<Manifest> {
    const { manifests, sections, log } = this.#parts;
    const { logs, storage: { published, resetIndex } } = sections;
    const { names, pause } = attempt;
    const { current: manifest } = manifests;
    // Other nodes may have dropped the entries that the published manifest covers.
    const index = logIndex(
      Math.max(job.toIndex ?? 0, manifest.index, published.index, resetIndex),
    );
    const fromIndex = manifests.findFirstUnpackedIndex();
    const scan = new EntryScan({
      log,
      logs,
      transactions: sections.transactions,
      manifest,
      fromIndex,
      toIndex: index,
      onDamage: "fail",
      isRestored: sections.restored.backup !== "",
      nowMs: this.#parts.expiryClock.getStampMs(),
      pause,
    });
    const output = fromIndex <= index || job.rewrite !== undefined
      ? await this.#writePacks(job, attempt, scan)
      : new JobOutput();
    const { reliableTimeMs } = scan;
    const change = { ...output, name: names.next(), index, reliableTimeMs };
    return await applyManifestChange(manifest, change, { starts: logs, pause });
  }

  async #writePacks(
    job: PackJob,
    attempt: Attempt,
    scan: EntryScan,
  ): Promise<JobOutput> {
    const { worker, manifests } = this.#parts;
    const { rewrite } = job;
    const output = await worker.run({
      spec: { kind: "write", rewrite: rewrite?.spec },
      input: rewrite?.listInput(manifests.current) ?? [],
      scanEntries: () => scan,
      target: this.#createTarget(job, attempt),
      clock: rewrite?.clock,
      peers: rewrite?.peers,
      pause: attempt.pause,
    }).catch((error) => {
      throw rewrite?.mapError?.(error) ?? error;
    });
    await rewrite?.onOutput?.(output, attempt.pause);
    return output;
  }

  #createTarget(
    { level = 0 }: PackJob,
    { names, home, pause }: Attempt,
  ): NonNullable<WorkerJob["target"]> {
    const { storage, pendingEntries } = this.#parts;
    const writtenAtIndex = pendingEntries.applied.index;
    return {
      nextIdentity: () => ({ name: names.next(), home, level, writtenAtIndex }),
      store: async (pack, bytes) => {
        if (home === LOCAL) await storage.writeBytes(pack.name, bytes, pause);
        else await this.#output.put(packKey(pack), bytes);
        this.#parts.counters.writtenBytes += bytes.length;
      },
    };
  }

  async #encode(
    manifest: Manifest,
    { names, base, pause }: Attempt,
  ): Promise<EncodedManifest> {
    const { partBytes } = this.#parts.storage.limits;
    return this.#needsParts
      ? await splitManifest(manifest, { base, names, partBytes, pause })
      : { manifest, bytes: await encodeManifest(manifest, pause) };
  }

  /** Whether the next manifest has parts. A small manifest is a single file. */
  get #needsParts(): boolean {
    const { manifests: { stored }, storage } = this.#parts;
    const bytesMax = WHOLE_MANIFEST_PARTS_MAX * storage.limits.partBytes;
    return stored.parts !== undefined || stored.bytes.length > bytesMax;
  }

  /** Uploads a manifest, and those of its parts that the prefix lacks. */
  async #upload(
    encoded: EncodedManifest,
    { home, base, pause }: Attempt,
  ): Promise<void> {
    const { storage, sections } = this.#parts;
    const oldKeys = new Set(
      base?.parts?.map(({ name }) => partKey({ home, name })),
    );
    const put = async (key: string, bytes: Uint8Array): Promise<void> => {
      await pause();
      // A restore point may need an old part, so a failed job must leave it.
      if (oldKeys.has(key)) await storage.getArchive().put(key, bytes);
      else await this.#output.put(key, bytes);
    };
    const hasOldParts = sections.storage.published.home === home;
    await writeManifest(
      { store: { put }, clusterId: home },
      encoded,
      (key) => hasOldParts && oldKeys.has(key),
    );
  }

  async #publish(
    { name, index }: Manifest,
    { home, pause }: Attempt,
  ): Promise<void> {
    // The last check must be in the same turn of the event loop as the proposal.
    for (let wait = pause(); wait !== undefined; wait = pause()) await wait;
    const result = await this.#parts.commands.execute(
      encodeStorageCommand({
        kind: "publish",
        manifest: { name, index, home },
      }),
    ).catch((error) => {
      const isRejected = isProglogError(error) && error.outcome === "not_done";
      if (!isRejected) this.#output.keep();
      throw error;
    });
    if (!result.ok) throw rejectedError(result);
    this.#output.keep();
  }
}
