/** Loads the rows of the table from the files in tests/loops/rows. */
import type { Loop } from "./types.ts";

const DIRECTORY = new URL("../rows/", import.meta.url);

/** Returns the `LOOPS` of all files. */
export async function loadLoops(): Promise<Loop[]> {
  const names = Array.from(Deno.readDirSync(DIRECTORY), ({ name }) => name)
    .sort();
  const modules = await Promise.all(
    names.map((name) => import(new URL(name, DIRECTORY).href)),
  );
  return modules.flatMap(({ LOOPS }) => LOOPS);
}
