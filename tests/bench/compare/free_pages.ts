/**
 * Gives each burst of bulk writes the same free memory. A virtual machine may return free
 * pages to its host, and filling such a page again costs several times as much as
 * filling one that was just freed. A burst would thus depend on how much the system
 * before it had written and deleted.
 */
import { join } from "node:path";

/** More than any burst writes. */
const WARM_MIB = 1024;

/** Fills the page cache through a temporary file, and frees the pages again. */
export function warmFreePages(): void {
  const directory = Deno.makeTempDirSync({ prefix: "proglog-bench-" });
  try {
    const block = new Uint8Array(1024 ** 2);
    const path = join(directory, "pages");
    using file = Deno.openSync(path, { createNew: true, write: true });
    for (let n = 0; n < WARM_MIB; n++) file.writeSync(block);
  } finally {
    Deno.removeSync(directory, { recursive: true });
  }
}
