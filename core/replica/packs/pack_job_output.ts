/**
 * Tracks the objects that pack jobs upload, and deletes those of failed jobs. A
 * sweep of the archive cannot delete them, because it skips the objects of the
 * current term until a job succeeds. Only the job knows their names, so
 * deleting them does not require ownership of the prefix.
 */
import { isProglogError, ProglogError } from "../../errors.ts";
import type { PackStorage } from "../pack_store/pack_storage.ts";

/** The number of failed jobs whose output may remain before no more are started. */
const ABANDONED_JOBS_MAX = 2;
/** Maximum number of objects that are remembered if no upload is confirmed. */
const UNCONFIRMED_OBJECTS_MAX = 1_024;

/** An object that may exist. */
interface Upload {
  readonly key: string;
  readonly sizeBytes: number;
  /** The number of the job that wrote it. */
  readonly job: number;
  /** Whether the write succeeded. One that failed may still have taken effect. */
  isConfirmed: boolean;
}

/** The objects in the archive that belong to no published manifest. */
export class PackJobOutput {
  readonly #storage: PackStorage;
  #job = 0;
  #running: Upload[] = [];
  #abandoned: Upload[] = [];

  constructor(storage: PackStorage) {
    this.#storage = storage;
  }

  /** Whether the running job has completed an upload. */
  get hasUploaded(): boolean {
    return this.#running.some(({ isConfirmed }) => isConfirmed);
  }

  /** Uploads an object that has a name of the running job. */
  async put(key: string, bytes: Uint8Array): Promise<void> {
    const sizeBytes = bytes.length;
    const upload = { key, sizeBytes, job: this.#job, isConfirmed: false };
    this.#running.push(upload);
    await this.#storage.getArchive().put(key, bytes);
    upload.isConfirmed = true;
  }

  /**
   * Ends a job whose manifest is or may be published. Its objects must stay, and
   * a sweep can now delete those of earlier jobs.
   */
  keep(): void {
    this.#running = [];
    this.#abandoned = [];
  }

  /** Ends a job whose manifest will never be published. */
  abandon(): void {
    this.#abandoned = this.#abandoned.concat(this.#running);
    this.#running = [];
    this.#job += 1;
  }

  /**
   * Deletes the objects of failed jobs. At the first failure it keeps the rest for
   * the next call, and resolves to the error.
   */
  async deleteAbandoned(): Promise<ProglogError | undefined> {
    try {
      while (this.#abandoned.length > 0) {
        await this.#storage.getArchive().delete(this.#abandoned.at(-1)!.key);
        this.#abandoned.pop();
      }
      return undefined;
    } catch (error) {
      if (!isProglogError(error)) throw error;
      return error;
    }
  }

  /**
   * Rejects if too much output of failed jobs remains, and cannot be deleted now.
   * The error has the details of `lastError`, which is the error of the last job.
   */
  async checkRoom(lastError: ProglogError | undefined): Promise<void> {
    if (!this.#isFull) return;
    const cause = await this.deleteAbandoned();
    if (cause === undefined || !this.#isFull) return;
    throw new ProglogError(
      cause.code,
      `Cannot start a job until the output of failed jobs is deleted. ${cause.message}. The last job failed with: ${lastError?.message}`,
      { details: lastError?.details ?? {}, cause },
    );
  }

  get #isFull(): boolean {
    const uploads = this.#abandoned;
    const confirmed = uploads.filter(({ isConfirmed }) => isConfirmed);
    const bytes = uploads.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0);
    return new Set(confirmed.map(({ job }) => job)).size >=
        ABANDONED_JOBS_MAX ||
      bytes >= ABANDONED_JOBS_MAX * this.#storage.limits.jobBytes ||
      uploads.length - confirmed.length >= UNCONFIRMED_OBJECTS_MAX;
  }
}
