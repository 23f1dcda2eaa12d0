/**
 * Parses the command-line arguments that the examples share: the agents'
 * addresses and the client certificate.
 */
import { parseArgs } from "node:util";
import type { ConnectOptions } from "../net/client/mod.ts";

/** The connection options and the positional arguments. */
export interface ExampleArguments {
  readonly connect: ConnectOptions;
  readonly positionals: readonly string[];
}

/**
 * Parses the arguments. `--addr host:port` may be repeated. TLS is used only if
 * `--cert`, `--key` and `--ca` are all given.
 */
export function parseExampleArguments(args: string[]): ExampleArguments {
  const { values, positionals } = parseArgs({
    args,
    allowPositionals: true,
    options: {
      addr: { type: "string", multiple: true, default: ["127.0.0.1:8400"] },
      cert: { type: "string" },
      key: { type: "string" },
      ca: { type: "string" },
    },
  });
  const { addr, cert, key, ca } = values;
  const tls = cert === undefined || key === undefined || ca === undefined
    ? undefined
    : { certFile: cert, keyFile: key, caFile: ca };
  return {
    connect: { addrs: addr, tls, timeoutMs: 10_000 },
    positionals,
  };
}
