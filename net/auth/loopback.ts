/** Recognizes loopback addresses, on which an agent may run without TLS. */
import { isIP } from "node:net";

/**
 * Reports whether `host` is a loopback address: 127.0.0.0/8, ::1 or
 * "localhost".
 */
export function isLoopback(host: string): boolean {
  const bare = host.replace(/^\[(.*)\]$/, "$1").toLowerCase();
  switch (isIP(bare)) {
    case 4:
      return bare.startsWith("127.");
    case 6:
      return new URL(`http://[${bare}]`).hostname === "[::1]" ||
        /^::ffff:127\.\d+\.\d+\.\d+$/.test(bare);
    default:
      return bare === "localhost";
  }
}
