/** Lists the objects of an archive in a directory, for tests that damage them. */

/**
 * Returns the sorted paths of the objects in one folder of an archive. It omits the temporary
 * file of an upload in progress, which may be empty and is about to be renamed.
 */
export function listObjectPaths(folder: string): string[] {
  return [...Deno.readDirSync(folder)]
    .filter(({ name }) => !name.startsWith("."))
    .map(({ name }) => `${folder}/${name}`)
    .sort();
}
