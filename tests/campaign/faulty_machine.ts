/**
 * Injects disk and clock faults into one agent by preloading faulty_machine.c.
 * Faults can be changed at any time. While the agent is stopped, `losePower()`
 * discards writes that were not synced.
 */
import { join } from "node:path";
import { gcc } from "../interop/programs.ts";
import type { SeededRandom } from "../sim/world/random.ts";
import { losePower, type PowerLoss } from "./power_loss.ts";

const SOURCE = join(import.meta.dirname ?? "", "faulty_machine.c");
const CONTROL_SIZE = 24;

/** The faults that are active on a machine. */
export interface MachineFaults {
  /** The offset added to the wall clock. */
  readonly clockAheadMs?: number;
  /** Minimum duration of each sync. */
  readonly syncMs?: number;
  /** Whether syncs fail with EIO. */
  readonly syncFails?: boolean;
  /** Whether writes that need more space fail with ENOSPC. */
  readonly isFull?: boolean;
  /**
   * Like `isFull`, but caused by a quota, so the reported free space is
   * unaffected.
   */
  readonly isOverQuota?: boolean;
  /**
   * Whether a full disk also rejects overwrites and truncations, as on ZFS or
   * btrfs.
   */
  readonly copiesOnWrite?: boolean;
}

/**
 * Compiles the preload library and returns its path, or undefined if gcc is not
 * installed.
 */
export function buildFaultyMachine(directory: string): string | undefined {
  if (!gcc().isMet) return undefined;
  const library = join(directory, "faulty_machine.so");
  const args = ["-std=gnu23", "-O2", "-shared", "-fPIC", "-o", library, SOURCE];
  const output = new Deno.Command("gcc", { args: [...args, "-ldl"] })
    .outputSync();
  if (output.success) return library;
  throw new Error(new TextDecoder().decode(output.stderr));
}

/** Controls the faults of one agent through a shared control file. */
export class FaultyMachine {
  readonly #library: string;
  readonly #directory: string;
  /** The directory whose files are subject to faults. */
  readonly root: string;

  /** Creates `root`, and `directory` for the control file and the journal. */
  constructor(
    options: { library: string; directory: string; root: string },
  ) {
    this.#library = options.library;
    this.#directory = options.directory;
    this.root = options.root;
    Deno.mkdirSync(this.#directory, { recursive: true });
    Deno.mkdirSync(this.root, { recursive: true });
    Deno.writeFileSync(this.#control, new Uint8Array(CONTROL_SIZE));
  }

  /** The environment variables that load the library into an agent. */
  get env(): Record<string, string> {
    return {
      LD_PRELOAD: this.#library,
      FAULTY_DIR: this.#directory,
      FAULTY_ROOT: `${this.root}/`,
    };
  }

  /** Replaces the active faults. Omitted faults are cleared. */
  set(faults: MachineFaults): void {
    const bytes = new Uint8Array(CONTROL_SIZE);
    const view = new DataView(bytes.buffer);
    const aheadMs = Math.round(faults.clockAheadMs ?? 0);
    view.setBigInt64(0, BigInt(aheadMs) * 1_000_000n, true);
    view.setInt32(8, faults.syncMs ?? 0, true);
    view.setInt32(12, faults.syncFails ? 1 : 0, true);
    view.setInt32(16, faults.isOverQuota ? 2 : faults.isFull ? 1 : 0, true);
    view.setInt32(20, faults.copiesOnWrite ? 1 : 0, true);
    // Overwrite the file in place, because the agent has it memory-mapped.
    const file = Deno.openSync(this.#control, { write: true });
    file.writeSync(bytes);
    file.close();
  }

  /**
   * Simulates a power loss by undoing unsynced changes. The agent must be
   * stopped.
   */
  losePower(random: SeededRandom): PowerLoss {
    return losePower(this.#directory, random);
  }

  get #control(): string {
    return join(this.#directory, "control");
  }
}
