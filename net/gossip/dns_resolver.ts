/** Resolves seed addresses with `node:dns`. */
import dns from "node:dns/promises";
import type { Endpoint } from "../../core/address.ts";
import { parseIp } from "../../core/swim/wire/ip.ts";
import type { Resolver } from "./types.ts";

/**
 * A `Resolver` that uses the system resolver for host names and DNS for SRV
 * records.
 */
export const dnsResolver: Resolver = {
  async addresses(host: string): Promise<readonly string[]> {
    if (parseIp(host) !== undefined) return [host];
    const results = await dns.lookup(host, { all: true });
    return results.map(({ address }) => address);
  },

  async services(name: string): Promise<readonly Endpoint[]> {
    const records = await dns.resolveSrv(name);
    records.sort((a, b) => a.priority - b.priority || b.weight - a.weight);
    return records.map((record) => ({ host: record.name, port: record.port }));
  },
};
