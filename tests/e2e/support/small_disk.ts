/**
 * Small file systems for disk-full tests. Tests must require `tmpfsMounts()`.
 */

/** Mounts a tmpfs of the given size, or throws. */
export async function mountTmpfs(
  directory: string,
  sizeBytes: number,
): Promise<void> {
  const args = ["-t", "tmpfs", "-o", `size=${sizeBytes}`, "tmpfs", directory];
  const { success, stderr } = await new Deno.Command("mount", { args })
    .output();
  if (success) return;
  const reason = new TextDecoder().decode(stderr);
  throw new Error(`Cannot mount a tmpfs on ${directory}: ${reason}`);
}

/** Lazily unmounts a file system. Failures are ignored. */
export async function unmount(directory: string): Promise<void> {
  await new Deno.Command("umount", { args: ["-l", directory] }).output();
}

/**
 * Fills all free space of a file system with a ballast file, and returns its
 * path.
 */
export function fillDisk(directory: string): string {
  const path = `${directory}/ballast`;
  using file = Deno.openSync(path, { create: true, append: true });
  const block = new Uint8Array(64 * 1024);
  try {
    for (;;) file.writeSync(block);
  } catch (error) {
    if (!(error instanceof Error && error.message.includes("os error 28"))) {
      throw error;
    }
  }
  return path;
}
