/** Writes files without blocking the event loop, even on a network share. */

/**
 * Appends to an existing file. The open, the write and the close, which flushes
 * the data on NFS, all run on the thread pool. In Deno, the asynchronous writes
 * of `node:fs` run on the calling thread instead.
 */
export function appendInBackground(
  path: string,
  bytes: Uint8Array,
): Promise<void> {
  return Deno.writeFile(path, bytes, { append: true, create: false });
}
