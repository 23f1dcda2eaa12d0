/**
 * A copy of the repository with one planted bug: links to everything, and own
 * files where the source differs. It lies in `dist/mutants/NAME`, always at the
 * same place, so that what Deno compiled of it is found again.
 */
import { dirname, join } from "node:path";
import type { Edit, Mutant } from "./mutant.ts";

export const ROOT = join(import.meta.dirname ?? ".", "..", "..", "..");
const LINKED = [
  "certs",
  "cli",
  "core",
  "net",
  "scripts",
  "tests",
  "deno.json",
];

/** Returns the path of the tree. Throws when a text is not there exactly once. */
export function plantTree({ name, edits }: Mutant): string {
  const sources = applyEdits(edits);
  const tree = join(ROOT, "dist", "mutants", name);
  removeTree(tree);
  Deno.mkdirSync(tree, { recursive: true });
  for (const entry of LINKED) link(join(ROOT, entry), join(tree, entry));
  // A copy: Deno rewrites the lock file, because this tree has no package.json.
  Deno.copyFileSync(join(ROOT, "deno.lock"), join(tree, "deno.lock"));
  for (const [file, source] of sources) {
    const path = join(tree, file);
    unlinkFolders(tree, dirname(file));
    Deno.removeSync(path);
    Deno.writeTextFileSync(path, source);
  }
  return tree;
}

export function removeTree(tree: string): void {
  try {
    Deno.removeSync(tree, { recursive: true });
  } catch (error) {
    if (!(error instanceof Deno.errors.NotFound)) throw error;
  }
}

/** The changed sources by file. */
export function applyEdits(
  edits: readonly Edit[],
): ReadonlyMap<string, string> {
  const sources = new Map<string, string>();
  for (const edit of edits) {
    const source = sources.get(edit.file) ?? readSource(edit.file);
    sources.set(edit.file, applyEdit(source, edit));
  }
  return sources;
}

function readSource(file: string): string {
  return Deno.readTextFileSync(join(ROOT, file));
}

function applyEdit(source: string, { file, find, replace }: Edit): string {
  const count = source.split(find).length - 1;
  if (count !== 1) {
    throw new Error(
      `Cannot plant a bug in ${file}: its text is there ${count} times: ${find}`,
    );
  }
  return source.replace(find, () => replace);
}

/** Makes a folder of links out of each link to a folder on the way. */
function unlinkFolders(tree: string, folder: string): void {
  const parts = folder.split("/");
  for (let depth = 1; depth <= parts.length; depth++) {
    const here = parts.slice(0, depth).join("/");
    const path = join(tree, here);
    if (!Deno.lstatSync(path).isSymlink) continue;
    Deno.removeSync(path);
    Deno.mkdirSync(path);
    for (const { name } of Deno.readDirSync(join(ROOT, here))) {
      link(join(ROOT, here, name), join(path, name));
    }
  }
}

function link(from: string, to: string): void {
  Deno.symlinkSync(from, to);
}
