/** Recognizes loopback addresses, on which an agent may run without TLS. */
import { isIP } from "node:net";

/**
 * Reports whether `host` is a loopback address: 127.0.0.0/8, ::1 or
 * "localhost".
 */
export function isLoopback(host: string): boolean {
  const normalizedHost = host.replace(/^\[(.*)\]$/, "$1").toLowerCase();
  switch (isIP(normalizedHost)) {
    case 4:
      return normalizedHost.startsWith("127.");
    case 6:
      return new URL(`http://[${normalizedHost}]`).hostname === "[::1]" ||
        /^::ffff:127\.\d+\.\d+\.\d+$/.test(normalizedHost);
    default:
      return normalizedHost === "localhost";
  }
}
