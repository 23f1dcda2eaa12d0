/**
 * Validates the field sections of requests, responses and trailers (RFC 9113
 * section 8). A malformed section is a stream error.
 */
import { isBlank } from "../../../core/text/field_text.ts";
import type { HeaderField, HeaderList } from "./types.ts";

/** The role of a field section in an HTTP message. */
export type SectionKind = "request" | "response" | "trailers";

/** The properties of a well-formed field section that the connection needs. */
export interface SectionInfo {
  readonly kind: SectionKind;
  readonly contentLength: number | undefined;
  /** The status code of a response; 0 for other sections. */
  readonly status: number;
}

/** The values of the pseudo-header fields of a section. */
interface PseudoFields {
  ":method": string | undefined;
  ":scheme": string | undefined;
  ":path": string | undefined;
  ":authority": string | undefined;
  ":status": string | undefined;
}

const PSEUDO_SECTIONS: Readonly<Record<keyof PseudoFields, SectionKind>> = {
  ":method": "request",
  ":scheme": "request",
  ":path": "request",
  ":authority": "request",
  ":status": "response",
};

/** Connection-specific fields, which HTTP/2 forbids (section 8.2.2). */
const CONNECTION_FIELDS: ReadonlySet<string> = new Set([
  "connection",
  "keep-alive",
  "proxy-connection",
  "transfer-encoding",
  "upgrade",
]);

/**
 * Validates a field section and returns its properties, or undefined if it is
 * malformed.
 */
export function validateSection(headers: HeaderList): SectionInfo | undefined {
  const section = classifySection(headers);
  const pseudo: PseudoFields = {
    ":method": undefined,
    ":scheme": undefined,
    ":path": undefined,
    ":authority": undefined,
    ":status": undefined,
  };
  let contentLength: number | undefined;
  let hasSeenRegularField = false;
  for (const field of headers) {
    const [name, value] = field;
    if (!isValidValue(value)) return undefined;
    if (name.charCodeAt(0) === 0x3a) {
      if (hasSeenRegularField || !addPseudoField(pseudo, field, section)) {
        return undefined;
      }
      continue;
    }
    hasSeenRegularField = true;
    if (!isValidRegularField(field)) return undefined;
    if (name === "content-length") {
      const length = parseLength(value);
      if (
        length === undefined ||
        (contentLength !== undefined && contentLength !== length)
      ) return undefined;
      contentLength = length;
    }
  }
  if (section === "request" && !hasRequiredPseudoFields(pseudo)) {
    return undefined;
  }
  const status = section === "response" ? parseStatus(pseudo[":status"]) : 0;
  if (status === undefined) return undefined;
  return { kind: section, contentLength, status };
}

/**
 * Classifies a section by its first field: pseudo-headers come first, and
 * trailers have none.
 */
function classifySection([first]: HeaderList): SectionKind {
  const [name] = first ?? [""];
  if (name === ":status") return "response";
  return name.startsWith(":") ? "request" : "trailers";
}

/**
 * Records a pseudo-header. Returns false if it is unknown, misplaced or
 * repeated.
 */
function addPseudoField(
  pseudo: PseudoFields,
  [name, value]: HeaderField,
  section: SectionKind,
): boolean {
  if (!isPseudoName(name) || PSEUDO_SECTIONS[name] !== section) return false;
  if (pseudo[name] !== undefined) return false;
  pseudo[name] = value;
  return true;
}

function isPseudoName(name: string): name is keyof PseudoFields {
  return Object.hasOwn(PSEUDO_SECTIONS, name);
}

function isValidRegularField([name, value]: HeaderField): boolean {
  if (!isValidName(name) || CONNECTION_FIELDS.has(name)) return false;
  return name !== "te" || value.toLowerCase() === "trailers";
}

/** Parses a status code. HTTP/2 does not support 101 (section 8.6). */
function parseStatus(text: string | undefined): number | undefined {
  if (text === undefined || !/^[1-5][0-9][0-9]$/.test(text)) return undefined;
  return text === "101" ? undefined : Number(text);
}

/**
 * Reports whether a request has the pseudo-headers that its method requires
 * (sections 8.3.1 and 8.5).
 */
function hasRequiredPseudoFields(pseudo: Readonly<PseudoFields>): boolean {
  const method = pseudo[":method"];
  const scheme = pseudo[":scheme"];
  const path = pseudo[":path"];
  if (method === "CONNECT") {
    return scheme === undefined && path === undefined &&
      pseudo[":authority"] !== undefined;
  }
  if (!method || !scheme || !path) return false;
  return path.charCodeAt(0) === 0x2f || (path === "*" && method === "OPTIONS");
}

/**
 * The characters of a field name: tokens without uppercase letters (section
 * 8.2.1, RFC 9110 section 5.1).
 */
const NAME_CHARACTERS = createCharacterSet(
  "!#$%&'*+-.^_`|~0123456789abcdefghijklmnopqrstuvwxyz",
);

function isValidName(name: string): boolean {
  if (name.length === 0) return false;
  for (let i = 0; i < name.length; i++) {
    if (NAME_CHARACTERS[name.charCodeAt(i)] !== 1) return false;
  }
  return true;
}

/**
 * Reports whether a value has no NUL, CR or LF, and no leading or trailing
 * whitespace (section 8.2.1).
 */
function isValidValue(value: string): boolean {
  for (let i = 0; i < value.length; i++) {
    const code = value.charCodeAt(i);
    if (code <= 0x0d && (code === 0 || code === 0x0a || code === 0x0d)) {
      return false;
    }
  }
  return !isBlank(value.charCodeAt(0)) &&
    !isBlank(value.charCodeAt(value.length - 1));
}

function parseLength(value: string): number | undefined {
  if (!/^[0-9]{1,15}$/.test(value)) return undefined;
  return Number(value);
}

function createCharacterSet(characters: string): Uint8Array {
  const set = new Uint8Array(256);
  for (const character of characters) set[character.charCodeAt(0)] = 1;
  return set;
}
