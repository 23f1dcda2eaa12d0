/** The client's methods for packs, the archive and erasure. */
import {
  callback,
  type Checks,
  flag,
  omittable,
  optional,
  readOptions,
  text,
  type WholeNumber,
  wholeNumber,
} from "../../core/text/arguments.ts";
import { ProglogError } from "../../core/errors.ts";
import { asProglogError } from "../rpc/error_status.ts";
import { Storage as Service } from "../rpc/gen/proglog/v1/storage_pb.ts";
import {
  decodeResponse,
  encode,
  methodPath,
  toPlain,
} from "../rpc/protobuf.ts";
import type { ConnectionPool } from "./routing.ts";
import type { LeaderCall } from "./unary.ts";
import { resolveLog, SELECTOR_CHECKS } from "./selectors.ts";
import { checkArgumentCount } from "./arguments.ts";
import {
  type ChangeMode,
  checkChangeMode,
  type Confirmable,
  toConfirmable,
  toModeFields,
} from "./plan_scope.ts";

/** The location of an archive. Agents read the credentials from their environment. */
export interface ArchiveOptions {
  /** "s3://BUCKET/PREFIX", or "file:///PATH" for a directory that all nodes share. */
  readonly url: string;
  /** The URL of an S3-compatible server. Defaults to Amazon S3. */
  readonly endpoint?: string | undefined;
  /** The region of the bucket. Defaults to each agent's `AWS_REGION`. */
  readonly region?: string | undefined;
}

/** The result of {@link Storage.enable}. */
export interface EnabledArchive {
  /** The normalized URL. */
  readonly url: string;
  /** The URL of the server, or "" for Amazon S3. */
  readonly endpoint: string;
  /** The region, or "" for the default. */
  readonly region: string;
  /** The names of the nodes that have checked their access to the archive. */
  readonly nodes: readonly string[];
  /** Problems that do not prevent its use, such as a versioned bucket. */
  readonly warnings: readonly string[];
}

/** The result of {@link Storage.fork}. */
export interface ForkedArchive {
  /** The folder of the cluster in the archive. */
  readonly prefix: string;
  /** The folder that the cluster has left, or "" if it already owned its folder. */
  readonly previousPrefix: string;
}

/** The request of another cluster that this one keep the packs that it still reads. */
export interface ArchiveHold {
  /** The prefix of that cluster, or "" if it is a copy of this one. */
  readonly holder: string;
  /** The time at which the hold was placed, in milliseconds since 1970. */
  readonly sinceMs: number;
}

/** The options of the calls that can cost records or their backup. */
export interface ArchiveChangeOptions {
  /** Whether to return what would happen, without changing anything. */
  readonly dryRun?: boolean | undefined;
}

/** The result of {@link Storage.claim}. */
export interface ClaimedArchive {
  /** The folder of the cluster in the archive. */
  readonly prefix: string;
  /** The holds that were removed. */
  readonly released: readonly ArchiveHold[];
}

/** The result of {@link Storage.resetBackup}. */
export interface ResetBackup {
  /** The number of objects that were deleted. */
  readonly objectCount: number;
  /** Their total size. */
  readonly sizeBytes: number;
}

/** The storage settings of a cluster. */
export interface StorageSettings {
  /** The interval at which new entries are uploaded to the archive. */
  readonly backupIntervalMs: number;
  /** How far back in time the archive can restore the cluster. */
  readonly archiveKeepMs: number;
  /** The time within which deleted records leave all disks. */
  readonly eraseWithinMs: number;
}

/** The settings to change. The others keep their values. */
export type StorageChanges = {
  readonly [Name in keyof StorageSettings]?: WholeNumber | undefined;
};

/** The progress of {@link Storage.verify}. */
export interface ArchiveProgress {
  /** The number of objects that have been checked. */
  readonly doneObjects: number;
  /** The number of objects to check. */
  readonly totalObjects: number;
  /** The size of the objects that have been checked. */
  readonly doneBytes: number;
  /** The size of the objects to check. */
  readonly totalBytes: number;
}

/** Offsets whose records cannot be read from their pack. */
export interface LostRange {
  /** The name of the log, or "" if it has been deleted. */
  readonly log: string;
  /** The ID of the log. */
  readonly logId: number;
  /** The offset of the first lost record. */
  readonly fromOffset: number;
  /** The offset after the last lost record. */
  readonly endOffset: number;
}

/** The options of {@link Storage.acceptLoss}. */
export interface AcceptLossOptions extends ArchiveChangeOptions {
  /** The only log whose loss is accepted. Defaults to all logs. */
  readonly log?: string | undefined;
  /** "do", which is the default, "dry_run", or the result of a dry run to apply. */
  readonly mode?: ChangeMode;
}

/** The result of {@link Storage.acceptLoss}. */
export interface AcceptedLoss extends Confirmable {
  /** The number of offset ranges that are lost. */
  readonly lostRangeCount: number;
  /** The first 1,000 of those ranges. */
  readonly lost: readonly LostRange[];
}

/** A defect in an archive. */
export interface ArchiveProblem {
  /**
   * "missing", "damaged", "incomplete" if the backup has a gap, or "foreign" if the
   * cluster does not own its prefix.
   */
  readonly kind: string;
  /** The key of the object, or the prefix that lacks one. */
  readonly key: string;
  /** A description for people. */
  readonly message: string;
  /** The number of offset ranges in the object, if it is a pack. */
  readonly lostRangeCount: number;
  /** The first 100 of those ranges. */
  readonly lost: readonly LostRange[];
}

/** The result of {@link Storage.verify}. The archive is intact if `problemCount` is 0. */
export interface ArchiveReport {
  /** The number of problems. */
  readonly problemCount: number;
  /** The first 100 problems. */
  readonly problems: readonly ArchiveProblem[];
  /** The number of packs. */
  readonly packCount: number;
  /** The number of restore points. */
  readonly restorePointCount: number;
  /** The number of objects with the entries that follow the restore points. */
  readonly tailCount: number;
  /** The total size of the checked objects. */
  readonly sizeBytes: number;
  /** The time from which every later time can be restored, or 0 if there is none. */
  readonly restorableFromMs: number;
  /** The latest time that can be restored, or 0 if there is none. */
  readonly restorableToMs: number;
  /** The last 100 periods before `restorableFromMs`, oldest first. A gap follows each one. */
  readonly earlierPeriods: readonly {
    readonly fromMs: number;
    readonly toMs: number;
  }[];
}

/** The options of {@link Storage.verify}. */
export interface VerifyOptions {
  /** Whether to read every object and check its checksums. Defaults to false. */
  readonly deep?: boolean | undefined;
  /** Called up to five times a second. */
  readonly onProgress?: ((progress: ArchiveProgress) => void) | undefined;
}

const VERIFY_CHECKS = {
  deep: optional(flag),
  onProgress: optional(callback<(progress: ArchiveProgress) => void>()),
} satisfies Checks<VerifyOptions>;

const ARCHIVE_CHANGE_CHECKS = { dryRun: omittable(flag) } satisfies Checks<
  ArchiveChangeOptions
>;

const LOSS_CHECKS = {
  ...ARCHIVE_CHANGE_CHECKS,
  ...SELECTOR_CHECKS,
  mode: checkChangeMode,
} satisfies Checks<AcceptLossOptions>;

const ARCHIVE_CHECKS = {
  url: text,
  endpoint: optional(text),
  region: optional(text),
} satisfies Checks<ArchiveOptions>;

const CHANGE_CHECKS = {
  backupIntervalMs: optional(wholeNumber),
  archiveKeepMs: optional(wholeNumber),
  eraseWithinMs: optional(wholeNumber),
} satisfies Checks<StorageChanges>;

/**
 * Manages the storage of a cluster. All methods need the permission "admin".
 * `client.status()` returns the state of one node in its field `storage`.
 */
export class Storage {
  readonly #callLeader: LeaderCall;
  readonly #pool: ConnectionPool;

  /**
   * Use `client.storage` instead.
   * @internal
   */
  constructor(callLeader: LeaderCall, pool: ConnectionPool) {
    this.#pool = pool;
    this.#callLeader = callLeader;
  }

  /**
   * Checks that every node can use an archive, and then enables it. Repeating
   * the call repeats the check, and can change the endpoint and the region. With
   * `dryRun`, it only runs the check.
   *
   * @throws {ProglogError} `invalid_argument` with the node and the cause if a
   *   check fails, or `conflict` if the cluster has another archive.
   */
  async enable(
    options: ArchiveOptions & ArchiveChangeOptions,
  ): Promise<EnabledArchive> {
    checkArgumentCount("storage.enable()", arguments, ["options"]);
    const { url, endpoint = "", region = "", dryRun } = readOptions(
      options,
      { ...ARCHIVE_CHECKS, ...ARCHIVE_CHANGE_CHECKS },
      { call: "storage.enable()" },
    );
    const { archive, nodes, warnings } = await this.#callLeader(
      dryRun ? Service.method.checkArchive : Service.method.enableArchive,
      { archive: { url, endpoint, region } },
    );
    return { ...archive!, nodes, warnings };
  }

  /**
   * Continues under a new prefix if another cluster may own the current one, and
   * otherwise changes nothing. The packs are copied in the background.
   *
   * @throws {ProglogError} `conflict` if the store shows no trace of the cluster.
   */
  async fork(): Promise<ForkedArchive> {
    checkArgumentCount("storage.fork()", arguments, []);
    const { prefix, previousPrefix } = await this.#callLeader(
      Service.method.forkArchive,
      {},
    );
    return { prefix, previousPrefix };
  }

  /**
   * Declares that no other cluster uses this cluster's prefix. The backup continues
   * in it, and the packs that other clusters hold may be deleted.
   *
   * @throws {ProglogError} `conflict` if the prefix holds another history, or if its
   *   owner is running. Probing for the owner takes about 8 seconds.
   */
  async claim(options: ArchiveChangeOptions = {}): Promise<ClaimedArchive> {
    checkArgumentCount("storage.claim()", arguments, ["options"]);
    const { dryRun = false } = readOptions(options, ARCHIVE_CHANGE_CHECKS, {
      call: "storage.claim()",
    });
    const { prefix, released } = await this.#callLeader(
      Service.method.claimArchive,
      { dryRun },
    );
    return {
      prefix,
      released: released.map(({ holder, sinceMs }) => ({
        holder,
        sinceMs: Number(sinceMs),
      })),
    };
  }

  /**
   * Deletes the restore points and the entries in the archive, but no packs, to free a
   * full store. Nothing can be restored until the leader has uploaded the current
   * state again.
   *
   * @throws {ProglogError} `conflict` if the cluster does not own its prefix.
   */
  async resetBackup(options: ArchiveChangeOptions = {}): Promise<ResetBackup> {
    checkArgumentCount("storage.resetBackup()", arguments, ["options"]);
    const { dryRun = false } = readOptions(options, ARCHIVE_CHANGE_CHECKS, {
      call: "storage.resetBackup()",
    });
    const { objectCount, sizeBytes } = await this.#callLeader(
      Service.method.resetBackup,
      { dryRun },
    );
    return { objectCount: Number(objectCount), sizeBytes: Number(sizeBytes) };
  }

  /**
   * Gives up the records of missing or damaged packs that no node can read. The packs
   * then no longer block restores, erasure or compaction, but reading those records
   * still fails.
   *
   * @throws {ProglogError} `not_found` if the log does not exist, or `unavailable` if
   *   a node that may have the records cannot be asked.
   */
  async acceptLoss(options: AcceptLossOptions = {}): Promise<AcceptedLoss> {
    checkArgumentCount("storage.acceptLoss()", arguments, ["options"]);
    const { dryRun, mode, ...selector } = readOptions(options, LOSS_CHECKS, {
      call: "storage.acceptLoss()",
    });
    const log = await resolveLog(this.#callLeader, selector, {
      call: "storage.acceptLoss()",
    });
    const method = Service.method.acceptLoss;
    const request = { log, ...toModeFields(dryRun ? "dry_run" : mode) };
    const response = await this.#callLeader(method, request);
    const { lostRangeCount, lost } = toPlain(method.output, response);
    return { lostRangeCount, lost, ...toConfirmable(response.scope) };
  }

  /**
   * Changes storage settings, and returns all of them.
   *
   * @throws {ProglogError} `invalid_argument` if a value is out of range.
   */
  async configure(changes: StorageChanges): Promise<StorageSettings> {
    checkArgumentCount("storage.configure()", arguments, ["changes"]);
    const checked = readOptions(changes, CHANGE_CHECKS, {
      call: "storage.configure()",
      name: "changes",
    });
    const { settings } = await this.#callLeader(Service.method.configure, {
      settings: Object.fromEntries(
        Object.entries(checked).flatMap(([name, value]) =>
          value === undefined ? [] : [[name, BigInt(value)]]
        ),
      ),
    });
    return {
      backupIntervalMs: Number(settings?.backupIntervalMs),
      archiveKeepMs: Number(settings?.archiveKeepMs),
      eraseWithinMs: Number(settings?.eraseWithinMs),
    };
  }

  /**
   * Starts packing all records and erasing the deleted ones. The erasure is
   * complete when the leader's status has `storage.isErased` and at least the
   * returned `erasureIndex`.
   */
  async erase(): Promise<{ readonly erasureIndex: number }> {
    checkArgumentCount("storage.erase()", arguments, []);
    const { erasureIndex } = await this.#callLeader(Service.method.erase, {});
    return { erasureIndex: Number(erasureIndex) };
  }

  /**
   * Checks that the archive has every object that reads and restores need. The
   * leader runs the check, which has no time limit and is not retried.
   *
   * @throws {ProglogError} `not_found` if the cluster has no archive, or
   *   `unavailable` if the archive cannot be accessed.
   */
  async verify(options: VerifyOptions = {}): Promise<ArchiveReport> {
    checkArgumentCount("storage.verify()", arguments, ["options"]);
    const { deep = false, onProgress } = readOptions(options, VERIFY_CHECKS, {
      call: "storage.verify()",
    });
    for await (const { progress, report } of this.#streamVerification(deep)) {
      if (report !== undefined) return report;
      if (progress !== undefined) onProgress?.(progress);
    }
    throw new ProglogError(
      "unavailable",
      "Cannot verify the archive: the node sent no report",
    );
  }

  async *#streamVerification(deep: boolean) {
    const method = Service.method.verify;
    const request = encode(method.input, { deep });
    try {
      const { client } = await this.#pool.route("write");
      const responses = client.serverStream(methodPath(method), request, {});
      for await (const bytes of responses) {
        yield toPlain(method.output, decodeResponse(method.output, bytes));
      }
    } catch (error) {
      throw asProglogError(error);
    }
  }
}
