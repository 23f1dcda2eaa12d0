/**
 * The format of an invitation, the file that sets up a node or a client:
 *
 *   a description for people, which is ignored
 *   -----BEGIN PROGLOG INVITATION-----
 *   base64 of: SHA-256 of the JSON (32 bytes) | JSON with "version": 1
 *   -----END PROGLOG INVITATION-----
 *
 * The checksum detects damage. It does not authenticate the sender.
 */
import { Buffer } from "node:buffer";
import { createHash } from "node:crypto";
import { isIP } from "node:net";
import { formatBlock } from "../../../certs/pem.ts";
import { parseEndpoint } from "../../../core/address.ts";
import { ProglogError } from "../../../core/errors.ts";
import { parseObject } from "../../../core/text/json.ts";
import { BUNDLE_FILES } from "../../../net/auth/security_files.ts";
import { readText } from "../../../net/os/files.ts";

const VERSION = 1;
const LABEL = "PROGLOG INVITATION";
const CHECKSUM_BYTES = 32;
const FILE_BYTES_MAX = 64 * 1024 * 1024;

/** The valid names of invited nodes and clients, which are also used in file names. */
export const INVITED_NAME = /^\w[\w.@-]{0,127}$/;

/** The credentials and settings of a new node. */
export interface NodeInvitation {
  readonly kind: "node";
  readonly name: string;
  readonly clusterId: string;
  /** The IP addresses of the invited machine, in order of preference. */
  readonly addresses: readonly string[];
  /** The gossip addresses of the other nodes. */
  readonly seeds: readonly string[];
  /** The listen address for Kafka clients, if the cluster serves them. */
  readonly kafkaAddress: string | undefined;
  /** The text of each of `BUNDLE_FILES`. */
  readonly files: Readonly<Record<string, string>>;
}

/** The credentials and settings of an application or a person. */
export interface ClientInvitation {
  readonly kind: "client";
  /** The subject of the certificate. */
  readonly name: string;
  readonly rpcAddresses: readonly string[];
  readonly kafkaAddresses: readonly string[];
  readonly ca: string;
  readonly cert: string;
  readonly key: string;
}

/** The contents of an invitation file. */
export type Invitation = NodeInvitation | ClientInvitation;

/** Reports whether a value of --join has the form of an invitation's path. */
export function isInvitationPath(text: string): boolean {
  return !/^\w+:/.test(text) && /\/|\.(invite|txt|eml)$/i.test(text);
}

/** Returns a sentence that states what the holder of an invitation can do. */
export function describeSecret({ kind, name }: Invitation): string {
  return kind === "node"
    ? "This file is a secret: its holder is trusted with the whole cluster."
    : `This file is a secret: its holder can act as ${name}.`;
}

/** Returns the text of an invitation file. */
export function encodeInvitation(invitation: Invitation): string {
  const { kind, name } = invitation;
  const json = Buffer.from(JSON.stringify({ version: VERSION, ...invitation }));
  // Mail programs may escape the padding character.
  const base64 = Buffer.concat([checksum(json), json]).toString("base64")
    .replaceAll("=", "");
  const command = kind === "node" ? "agent --join" : "invite accept";
  return [
    `proglog invitation for the ${kind} ${name}`,
    describeSecret(invitation),
    `On the invited machine, run: proglog ${command} FILE`,
    formatBlock(LABEL, base64),
  ].join("\n");
}

/** Reads an invitation file. Throws the errors of `readText` and `decodeInvitation`. */
export function readInvitation(path: string): Invitation {
  const description = { noun: "invitation", kind: "input_file" } as const;
  const text = readText(path, description, FILE_BYTES_MAX);
  return decodeInvitation({ path, text });
}

/**
 * Parses an invitation, which may be quoted, rewrapped or surrounded by other text.
 * Throws `invalid_argument` if it is incomplete or has been modified.
 */
export function decodeInvitation(
  { path, text }: { readonly path: string; readonly text: string },
): Invitation {
  const invalid = (reason: string): ProglogError =>
    new ProglogError("invalid_argument", `Cannot use ${path}: ${reason}`, {
      details: { path, kind: "invitation" },
    });
  const [, block, another] = text.split(/BEGIN\W+PROGLOG\W+INVITATION/);
  if (block === undefined) throw invalid("it contains no invitation");
  if (another !== undefined) throw invalid("it contains several invitations");
  const [body = "", trailer] = block.split(/END\W+PROGLOG\W+INVITATION/);
  if (trailer === undefined) throw invalid("the invitation is truncated");
  const bytes = Buffer.from(body.replace(/[^A-Za-z0-9+/]/g, ""), "base64");
  const json = bytes.subarray(CHECKSUM_BYTES);
  if (!checksum(json).equals(bytes.subarray(0, CHECKSUM_BYTES))) {
    throw invalid("the invitation is damaged or was edited");
  }
  const { version, ...fields } = parseObject(json.toString());
  if (typeof version === "number" && version > VERSION) {
    throw new ProglogError(
      "invalid_argument",
      `Cannot use ${path}: the invitation has format ${version}. Upgrade proglog on this machine`,
    );
  }
  if (version === VERSION && isInvitation(fields)) return fields;
  throw invalid("the invitation is malformed");
}

function checksum(bytes: Uint8Array): Buffer {
  return createHash("sha256").update(bytes).digest();
}

function isInvitation(value: object): value is Invitation {
  const fields = value as Invitation;
  if (!isText(fields.name) || !INVITED_NAME.test(fields.name)) return false;
  if (fields.kind === "client") {
    return [fields.ca, fields.cert, fields.key].every(isText) &&
      isListOf(fields.rpcAddresses, isEndpoint) &&
      isListOf(fields.kafkaAddresses, isEndpoint);
  }
  return fields.kind === "node" && isText(fields.clusterId) &&
    isListOf(fields.addresses, (text) => isIP(text) !== 0) &&
    isListOf(fields.seeds, isEndpoint) &&
    (fields.kafkaAddress === undefined ||
      isListOf([fields.kafkaAddress], isEndpoint)) &&
    BUNDLE_FILES.every(({ name }) => isText(fields.files?.[name]));
}

function isText(value: unknown): value is string {
  return typeof value === "string";
}

function isListOf(value: unknown, isValid: (text: string) => boolean): boolean {
  return Array.isArray(value) && value.length > 0 &&
    value.every((item) => isText(item) && isValid(item));
}

function isEndpoint(text: string): boolean {
  return /^[\w.:[\]-]+$/.test(text) && parseEndpoint(text) !== undefined;
}
