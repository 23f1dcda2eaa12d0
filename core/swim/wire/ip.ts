/**
 * Converts IP addresses between text and bytes. The gossip protocol stores and
 * gossips addresses as the 4 or 16 bytes it received, and uses the text form
 * for sockets.
 */

/**
 * Formats a 4-byte or 16-byte address. Returns undefined for any other length.
 */
export function formatIp(bytes: Uint8Array): string | undefined {
  if (bytes.length === 4) return bytes.join(".");
  if (bytes.length !== 16) return undefined;
  const isMapped = bytes.subarray(0, 10).every((byte) => byte === 0) &&
    bytes[10] === 0xff && bytes[11] === 0xff;
  if (isMapped) return bytes.subarray(12).join(".");
  const groups: string[] = [];
  for (let i = 0; i < 16; i += 2) {
    groups.push(((bytes[i]! << 8) | bytes[i + 1]!).toString(16));
  }
  return compressGroups(groups);
}

/**
 * Parses an IPv4 or IPv6 address into 4 or 16 bytes. Returns undefined if it is
 * invalid.
 */
export function parseIp(text: string): Uint8Array | undefined {
  return text.includes(":") ? parseIpv6(text) : parseIpv4(text);
}

function parseIpv4(text: string): Uint8Array | undefined {
  const parts = text.split(".");
  if (parts.length !== 4) return undefined;
  if (!parts.every((part) => /^\d{1,3}$/.test(part) && Number(part) < 256)) {
    return undefined;
  }
  return Uint8Array.from(parts, Number);
}

function parseIpv6(text: string): Uint8Array | undefined {
  const halves = text.split("::");
  if (halves.length > 2) return undefined;
  const head = parseGroups(halves[0]!);
  const tail = halves.length === 2 ? parseGroups(halves[1]!) : [];
  if (head === undefined || tail === undefined) return undefined;
  const zeroByteCount = 16 - head.length - tail.length;
  if (halves.length === 1 ? zeroByteCount !== 0 : zeroByteCount < 2) {
    return undefined;
  }
  return Uint8Array.from([
    ...head,
    ...new Array<number>(zeroByteCount).fill(0),
    ...tail,
  ]);
}

function parseGroups(text: string): number[] | undefined {
  if (text === "") return [];
  const bytes: number[] = [];
  const groups = text.split(":");
  for (const [i, group] of groups.entries()) {
    const ipv4 = i === groups.length - 1 ? parseIpv4(group) : undefined;
    if (ipv4 !== undefined) {
      bytes.push(...ipv4);
      continue;
    }
    if (!/^[0-9a-fA-F]{1,4}$/.test(group)) return undefined;
    const value = Number.parseInt(group, 16);
    bytes.push(value >> 8, value & 0xff);
  }
  return bytes;
}

/**
 * Joins the groups, replacing the longest run of two or more zero groups with
 * `::` (RFC 5952).
 */
function compressGroups(groups: readonly string[]): string {
  let longestRun = { start: 0, length: 1 };
  let runLength = 0;
  for (const [i, group] of groups.entries()) {
    runLength = group === "0" ? runLength + 1 : 0;
    if (runLength > longestRun.length) {
      longestRun = { start: i - runLength + 1, length: runLength };
    }
  }
  if (longestRun.length < 2) return groups.join(":");
  const head = groups.slice(0, longestRun.start).join(":");
  const tail = groups.slice(longestRun.start + longestRun.length).join(":");
  return `${head}::${tail}`;
}
