/**
 * Creates a log on its first append, if automatic creation is enabled and the
 * caller has the permission "create".
 */
import { encodeLogCommand } from "../../../core/cluster/logs/log_commands.ts";
import {
  isProglogError,
  ProglogError,
  withOutcome,
} from "../../../core/errors.ts";
import { isLogName } from "../../../core/names.ts";
import { executeCommand, type GroupReplica } from "../replica.ts";
import type { Caller } from "../types.ts";
import { isLogExpired } from "./live_logs.ts";
import { type Guard, isDenial } from "../access/guard.ts";
import { LOGS } from "../../../core/cluster/section_tags.ts";

/** Creates missing logs. Concurrent appends to one log share one creation. */
export class AutoCreator {
  readonly #options: { readonly replica: GroupReplica; readonly guard: Guard };
  readonly #creations = new Map<string, Promise<void>>();

  constructor(
    options: { readonly replica: GroupReplica; readonly guard: Guard },
  ) {
    this.#options = options;
  }

  /**
   * Starts to create a log, and returns a promise that resolves when it exists.
   * Returns undefined if the log already exists or may not be created. The promise
   * rejects with `unavailable` while an expired log has the name.
   */
  ensure(name: string, caller: Caller): Promise<void> | undefined {
    const inFlight = this.#creations.get(name);
    if (inFlight !== undefined) return inFlight;
    const { replica } = this.#options;
    const id = replica.logs.findId(name);
    if (id !== undefined && !isLogExpired(replica, id)) return undefined;
    if (!isLogName(name) || !this.#mayCreate(name, caller)) return undefined;
    // An append must not delete the log: records in flight may still renew it.
    if (id !== undefined) return Promise.reject(awaitingDeletionError(name));
    const creation = this.#create(name, caller.subject ?? "");
    this.#creations.set(name, creation);
    // This callback runs before those of the waiting appends, so a later append
    // finds the log and cannot overtake them.
    const forget = () => void this.#creations.delete(name);
    creation.then(forget, forget);
    return creation;
  }

  async #create(name: string, createdBy: string): Promise<void> {
    const command = { kind: "create", name, createdBy, change: {} } as const;
    const bytes = encodeLogCommand(command);
    try {
      await executeCommand(this.#options.replica, { section: LOGS, bytes });
    } catch (error) {
      if (!isProglogError(error)) throw error;
      if (error.code !== "already_exists") throw withOutcome(error, "not_done");
    }
  }

  #mayCreate(name: string, caller: Caller): boolean {
    try {
      this.#options.guard.authorize(caller, name, "create");
      return true;
    } catch (error) {
      if (isDenial(error)) return false;
      throw error;
    }
  }
}

function awaitingDeletionError(name: string): ProglogError {
  return new ProglogError(
    "unavailable",
    `Cannot create topic "${name}" yet: an expired topic of that name is about to be deleted`,
    { outcome: "not_done" },
  );
}
