/** Determines the local address that the kernel uses to reach another host. */
import { networkInterfaces } from "node:os";
import { formatIp, parseIp } from "../../core/swim/wire/ip.ts";
import { openSystemLibrary } from "./libc.ts";

const IS_MACOS = Deno.build.os === "darwin";
const SOCK_DGRAM = 2;
/** An arbitrary port. Connecting a UDP socket sends no packet. */
const DISCARD_PORT = 9;
/** The layouts of sockaddr_in and sockaddr_in6. */
const IPV4 = { family: 2, size: 16, addressOffset: 4 };
const IPV6 = { family: IS_MACOS ? 30 : 10, size: 28, addressOffset: 8 };

/**
 * Returns the source address of the route to an IP address, or undefined if there is
 * no route. It calls the C library, because `connect` of the runtime's UDP sockets
 * only remembers the peer and selects no route.
 */
export function findSourceAddress(destination: string): string | undefined {
  const ip = parseIp(destination);
  if (ip === undefined) return undefined;
  // Handle local destinations here, because Linux would return the interface's
  // primary address for a secondary one.
  if (isLocalAddress(formatIp(ip)!)) return destination;
  const libc = openSystemLibrary({
    socket: { parameters: ["i32", "i32", "i32"], result: "i32" },
    connect: { parameters: ["i32", "buffer", "u32"], result: "i32" },
    getsockname: { parameters: ["i32", "buffer", "buffer"], result: "i32" },
    close: { parameters: ["i32"], result: "i32" },
  });
  if (libc === undefined) return undefined;
  const { family, size, addressOffset } = ip.length === 4 ? IPV4 : IPV6;
  const address = new Uint8Array(size);
  // macOS has a length and a family byte; Linux has a little-endian 16-bit family.
  address.set([...IS_MACOS ? [size, family] : [family, 0], 0, DISCARD_PORT]);
  address.set(ip, addressOffset);
  const { socket, connect, getsockname, close } = libc.symbols;
  const descriptor = socket(family, SOCK_DGRAM, 0);
  const hasRoute = descriptor >= 0 &&
    connect(descriptor, address, size) === 0 &&
    getsockname(descriptor, address, Uint32Array.of(size)) === 0;
  if (descriptor >= 0) close(descriptor);
  libc.close();
  const source = address.subarray(addressOffset, addressOffset + ip.length);
  return hasRoute ? formatIp(source) : undefined;
}

function isLocalAddress(address: string): boolean {
  try {
    return Object.values(networkInterfaces()).flat().some((entry) =>
      entry?.address === address
    );
  } catch (error) {
    // A sandbox may forbid the netlink socket that lists the interfaces.
    if (!(error instanceof Error)) throw error;
    return false;
  }
}
