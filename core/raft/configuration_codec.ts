/**
 * Binary format of a configuration, as stored in the log and in snapshots. The
 * format is permanent: a different layout needs a new version. Numbers are
 * big-endian.
 *
 *   +------------+-----------+----------------------------------------------+
 *   | version u8 | count u16 | `count` members, sorted by ID:               |
 *   |    = 1     |           | role u8 | id text | name text | address text |
 *   +------------+-----------+----------------------------------------------+
 *   role: 1 voter, 2 learner; text: length u8, UTF-8
 */
import { ByteReader, ByteWriter } from "../bytes/byte_codec.ts";
import type { Configuration, Member } from "./configuration.ts";

const VERSION = 1;
/** The roles, indexed by their encoded value. */
const ROLES = [undefined, "voter", "learner"] as const;

/** Encodes a configuration. */
export function encodeConfiguration(configuration: Configuration): Uint8Array {
  const writer = new ByteWriter();
  writeConfiguration(writer, configuration);
  return writer.finish();
}

/** Decodes a configuration. Throws `corrupt` if the bytes are malformed. */
export function decodeConfiguration(bytes: Uint8Array): Configuration {
  const reader = new ByteReader(bytes, "a configuration");
  const configuration = readConfiguration(reader);
  reader.end();
  return configuration;
}

/** Writes a configuration as part of a larger message. */
export function writeConfiguration(
  writer: ByteWriter,
  configuration: Configuration,
): void {
  writer.u8(VERSION);
  writer.u16(configuration.members.length);
  for (const member of configuration.members) {
    writer.u8(ROLES.indexOf(member.role));
    writer.text(member.id);
    writer.text(member.name);
    writer.text(member.address);
  }
}

/**
 * Reads a configuration from a larger message. Throws `corrupt` if it is
 * malformed.
 */
export function readConfiguration(reader: ByteReader): Configuration {
  const version = reader.u8();
  if (version !== VERSION) reader.fail(`version ${version} is unknown`);
  const count = reader.u16();
  const members: Member[] = [];
  for (let i = 0; i < count; i++) {
    const member = readMember(reader);
    const previous = members.at(-1);
    if (previous !== undefined && previous.id >= member.id) {
      reader.fail("members are not sorted");
    }
    members.push(member);
  }
  return { members };
}

function readMember(reader: ByteReader): Member {
  const role = ROLES[reader.u8()] ??
    reader.fail("a member has an unknown role");
  const id = reader.text();
  if (id === "") reader.fail("a member has no id");
  return { role, id, name: reader.text(), address: reader.text() };
}
