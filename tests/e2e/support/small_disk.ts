/** A small file system for tests of full disks. Callers require `tmpfsMounts()`. */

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

export async function unmount(directory: string): Promise<void> {
  await new Deno.Command("umount", { args: ["-l", directory] }).output();
}
