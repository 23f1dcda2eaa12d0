/**
 * Creates a log on its first append, if automatic creation is enabled and the
 * caller has the permission "create".
 */
import { encodeLogCommand } from "../../../core/cluster/log_commands.ts";
import { LOGS } from "../../../core/cluster/logs.ts";
import { isProglogError, withOutcome } from "../../../core/errors.ts";
import { isLogName } from "../../../core/names.ts";
import { executeCommand, type GroupReplica } from "../replica.ts";
import type { Guard } from "../guard.ts";
import type { Caller } from "../types.ts";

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
   * Returns undefined if the log already exists or may not be created.
   */
  ensure(name: string, caller: Caller): Promise<void> | undefined {
    const inFlight = this.#creations.get(name);
    if (inFlight !== undefined) return inFlight;
    const exists = this.#options.replica.logs.findId(name) !== undefined;
    if (exists || !isLogName(name)) return undefined;
    if (!this.#mayCreate(name, caller)) return undefined;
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
      if (isProglogError(error)) return false;
      throw error;
    }
  }
}
