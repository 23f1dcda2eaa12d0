// Identifiers for machine-wide resources, such as network namespaces and ports,
// that concurrent tests must not share.

/**
 * An ID that is unique among all tests running on this machine, including those
 * in the same process.
 */
export const THREAD_ID = threadId();

/** The first of ten consecutive ports, below the range of `freePort`. */
export const FIRST_PORT = 10_000 + 10 * (THREAD_ID % 1_000);

function threadId(): number {
  if (Deno.build.os !== "linux") return Deno.pid;
  const [id = ""] = Deno.readLinkSync("/proc/thread-self").split("/").reverse();
  return Number(id);
}
