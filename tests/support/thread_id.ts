/**
 * A number that no other test on this machine has at the same time, also not one
 * of the same process: names what belongs to the whole machine, as its networks.
 */
export const THREAD_ID = threadId();

/** The first of ten consecutive ports, below the range of `freePort`. */
export const FIRST_PORT = 10_000 + 10 * (THREAD_ID % 1_000);

function threadId(): number {
  if (Deno.build.os !== "linux") return Deno.pid;
  const [id = ""] = Deno.readLinkSync("/proc/thread-self").split("/").reverse();
  return Number(id);
}
