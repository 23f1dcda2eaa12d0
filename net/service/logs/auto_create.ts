/**
 * Makes a log that is produced to and not there, for callers who may create it.
 * Only where the agent is configured so.
 */
import { encodeLogCommand } from "../../../core/cluster/log_commands.ts";
import { LOGS } from "../../../core/cluster/logs.ts";
import { isProglogError, withOutcome } from "../../../core/errors.ts";
import { isLogName } from "../../../core/names.ts";
import { executeCommand, type GroupReplica } from "../replica.ts";
import type { Guard } from "../guard.ts";
import type { Caller } from "../types.ts";

export class AutoCreator {
  readonly #parts: { readonly replica: GroupReplica; readonly guard: Guard };
  readonly #making = new Map<string, Promise<void>>();

  constructor(
    parts: { readonly replica: GroupReplica; readonly guard: Guard },
  ) {
    this.#parts = parts;
  }

  ensure(name: string, caller: Caller): Promise<void> | undefined {
    const known = this.#making.get(name);
    if (known !== undefined) return known;
    const isThere = this.#parts.replica.logs.findId(name) !== undefined;
    if (isThere || !isLogName(name)) return undefined;
    if (!this.#mayCreate(name, caller)) return undefined;
    const made = this.#make(name, caller.subject ?? "");
    this.#making.set(name, made);
    // The first to be told: who comes after finds the log, behind all who wait.
    const forget = () => void this.#making.delete(name);
    made.then(forget, forget);
    return made;
  }

  async #make(name: string, createdBy: string): Promise<void> {
    const command = { kind: "create", name, createdBy, change: {} } as const;
    const bytes = encodeLogCommand(command);
    try {
      await executeCommand(this.#parts.replica, { section: LOGS, bytes });
    } catch (error) {
      if (!isProglogError(error)) throw error;
      if (error.code !== "already_exists") throw withOutcome(error, "not_done");
    }
  }

  #mayCreate(name: string, caller: Caller): boolean {
    try {
      this.#parts.guard.authorize(caller, name, "create");
      return true;
    } catch (error) {
      if (isProglogError(error)) return false;
      throw error;
    }
  }
}
