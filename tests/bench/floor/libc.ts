/** The system calls of the floor program, and their constants on Linux. */

/** The functions of the C library. */
export const libc = Deno.dlopen("libc.so.6", {
  open: { parameters: ["buffer", "i32", "i32"], result: "i32" },
  close: { parameters: ["i32"], result: "i32" },
  pread: { parameters: ["i32", "buffer", "usize", "i64"], result: "i32" },
  pwrite: { parameters: ["i32", "buffer", "usize", "i64"], result: "i32" },
  fdatasync: { parameters: ["i32"], result: "i32" },
  socket: { parameters: ["i32", "i32", "i32"], result: "i32" },
  setsockopt: {
    parameters: ["i32", "i32", "i32", "buffer", "u32"],
    result: "i32",
  },
  bind: { parameters: ["i32", "buffer", "u32"], result: "i32" },
  connect: { parameters: ["i32", "buffer", "u32"], result: "i32" },
  listen: { parameters: ["i32", "i32"], result: "i32" },
  accept: { parameters: ["i32", "buffer", "buffer"], result: "i32" },
  poll: { parameters: ["buffer", "usize", "i32"], result: "i32" },
  recv: { parameters: ["i32", "buffer", "usize", "i32"], result: "i32" },
  send: { parameters: ["i32", "buffer", "usize", "i32"], result: "i32" },
}).symbols;

export const O_RDWR_CREAT = 0o102;
export const POLLIN = 1;
export const MSG_WAITALL = 0x100;
export const MSG_NOSIGNAL = 0x4000;
const AF_INET = 2;
const SOCK_STREAM = 1;
const IPPROTO_TCP = 6;
const TCP_NODELAY = 1;

/** Returns a TCP socket without Nagle's algorithm. The sockets that it accepts inherit that. */
export function createSocket(): number {
  const socket = libc.socket(AF_INET, SOCK_STREAM, 0);
  libc.setsockopt(socket, IPPROTO_TCP, TCP_NODELAY, Int32Array.of(1), 4);
  return socket;
}

/** Returns the `sockaddr_in` of a loopback port. */
export function loopbackAddress(port: number): Uint8Array<ArrayBuffer> {
  const address = new Uint8Array(16);
  address.set([AF_INET, 0, port >> 8, port & 0xff, 127, 0, 0, 1]);
  return address;
}
