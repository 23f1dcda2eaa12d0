/**
 * A replicated state section for tests. It counts and hashes the commands that
 * it executes.
 */
import { allocateWindow, byteWindow } from "../../core/bytes/bytes.ts";
import type { SectionDefinition } from "../../core/cluster/life_cycle.ts";
import type {
  CommandResult,
  ReplicatedState,
} from "../../core/cluster/replicated_state.ts";
import { crc32 } from "../../core/bytes/crc32.ts";
import { ProglogError } from "../../core/errors.ts";

/** The tag of the section. */
export const REGISTER = 200;
/** A command that starts with this byte is rejected and changes nothing. */
export const REJECTED = 0xff;

/** The state of the section. */
export class Register implements ReplicatedState {
  /** The number of executed commands. */
  count = 0;
  /** A hash of all executed commands that depends on their order. */
  chain = 0;
  readonly #onExecuted: (command: Uint8Array, position: number) => void;

  constructor(
    onExecuted: (command: Uint8Array, position: number) => void = () => {},
  ) {
    this.#onExecuted = onExecuted;
  }

  apply(): void {}

  /**
   * Executes a command. The response is its position in the execution order,
   * starting at 1.
   */
  execute(command: Uint8Array): CommandResult {
    if (command[0] === REJECTED) {
      return {
        ok: false,
        reason: "already_exists",
        message: "The register rejects this command",
      };
    }
    this.count += 1;
    this.chain = (crc32(command) ^ (this.chain * 31 >>> 0)) >>> 0;
    this.#onExecuted(command, this.count);
    const { bytes, view } = allocateWindow(4);
    view.setUint32(0, this.count);
    return { ok: true, response: bytes };
  }

  encode(): Uint8Array {
    const { bytes, view } = allocateWindow(8);
    view.setUint32(0, this.count);
    view.setUint32(4, this.chain >>> 0);
    return bytes;
  }

  reset(bytes: Uint8Array): void {
    if (bytes.length !== 0 && bytes.length !== 8) {
      throw new ProglogError("corrupt", "Cannot read the register");
    }
    const { view } = byteWindow(bytes);
    this.count = bytes.length === 0 ? 0 : view.getUint32(0);
    this.chain = bytes.length === 0 ? 0 : view.getUint32(4);
  }
}

/**
 * Returns the section's definition. `onExecuted` is called with each executed
 * command and its position.
 */
export function registerSection(
  onExecuted?: (command: Uint8Array, position: number) => void,
): SectionDefinition {
  return defineTestSection(REGISTER, () => new Register(onExecuted));
}

/** Returns the definition of a section that refers to no log. */
export function defineTestSection(
  tag: number,
  state: () => ReplicatedState,
): SectionDefinition {
  return {
    tag,
    state,
    deletion: { unaffected: "it refers to no log" },
    backup: { unaffected: "it refers to no log" },
    restore: { isReplaced: true },
    damage: { frozen: "its state depends on all commands" },
    loss: { tolerated: "only tests use it" },
  };
}
