/**
 * A machine whose disk and clock a test commands: faulty_machine.c, preloaded
 * into one agent. Faults are set at any time; `losePower` takes back, between
 * the end of the process and its next start, what no sync had made durable.
 */
import { join } from "node:path";
import { gcc } from "../interop/programs.ts";
import type { SeededRandom } from "../sim/world/random.ts";
import { losePower, type PowerLoss } from "./power_loss.ts";

const SOURCE = join(import.meta.dirname ?? "", "faulty_machine.c");
const CONTROL_SIZE = 24;

export interface MachineFaults {
  /** Added to the wall clock. */
  readonly clockAheadMs?: number;
  /** How long each sync takes at the least. */
  readonly syncMs?: number;
  readonly syncFails?: boolean;
  readonly isFull?: boolean;
  /** As `isFull`, by a quota that the free space does not show. */
  readonly isOverQuota?: boolean;
  /** As on ZFS or btrfs, a full disk also rejects overwrites and truncations. */
  readonly copiesOnWrite?: boolean;
}

/** Builds the library that agents preload; undefined where there is no gcc. */
export function buildFaultyMachine(directory: string): string | undefined {
  if (!gcc().isMet) return undefined;
  const library = join(directory, "faulty_machine.so");
  const args = ["-O2", "-shared", "-fPIC", "-o", library, SOURCE];
  const output = new Deno.Command("gcc", { args: [...args, "-ldl"] })
    .outputSync();
  if (output.success) return library;
  throw new Error(new TextDecoder().decode(output.stderr));
}

export class FaultyMachine {
  readonly #library: string;
  readonly #directory: string;
  readonly root: string;

  /** `root`: the directory whose files it watches; made here. */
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

  /** For the process of the agent. */
  get env(): Record<string, string> {
    return {
      LD_PRELOAD: this.#library,
      FAULTY_DIR: this.#directory,
      FAULTY_ROOT: `${this.root}/`,
    };
  }

  /** From now on; what is left out is well again. */
  set(faults: MachineFaults): void {
    const bytes = new Uint8Array(CONTROL_SIZE);
    const view = new DataView(bytes.buffer);
    const aheadMs = Math.round(faults.clockAheadMs ?? 0);
    view.setBigInt64(0, BigInt(aheadMs) * 1_000_000n, true);
    view.setInt32(8, faults.syncMs ?? 0, true);
    view.setInt32(12, faults.syncFails ? 1 : 0, true);
    view.setInt32(16, faults.isOverQuota ? 2 : faults.isFull ? 1 : 0, true);
    view.setInt32(20, faults.copiesOnWrite ? 1 : 0, true);
    // In place: the process has mapped the file.
    const file = Deno.openSync(this.#control, { write: true });
    file.writeSync(bytes);
    file.close();
  }

  /** Only while the process is not running. */
  losePower(random: SeededRandom): PowerLoss {
    return losePower(this.#directory, random);
  }

  get #control(): string {
    return join(this.#directory, "control");
  }
}
