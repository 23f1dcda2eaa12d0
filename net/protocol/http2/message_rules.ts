/**
 * What makes a request, response or trailer section well-formed (RFC 9113 section
 * 8). A malformed one is a stream error.
 */
import { isBlank } from "../../../core/field_text.ts";
import type { HeaderField, HeaderList } from "./types.ts";

export type SectionKind = "request" | "response" | "trailers";

/** What the machine needs to know of a well-formed section. */
export interface SectionFindings {
  readonly section: SectionKind;
  readonly contentLength: number | undefined;
  /** Of a response; 0 otherwise. */
  readonly status: number;
}

/** Values of the pseudo fields of a section. */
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

/** Fields of HTTP/1 connections (section 8.2.2). */
const CONNECTION_FIELDS: ReadonlySet<string> = new Set([
  "connection",
  "keep-alive",
  "proxy-connection",
  "transfer-encoding",
  "upgrade",
]);

/** Undefined for a malformed section. */
export function judgeSection(headers: HeaderList): SectionFindings | undefined {
  const section = kindOf(headers);
  const pseudo: PseudoFields = {
    ":method": undefined,
    ":scheme": undefined,
    ":path": undefined,
    ":authority": undefined,
    ":status": undefined,
  };
  let contentLength: number | undefined;
  let isRegularSeen = false;
  for (const field of headers) {
    const [name, value] = field;
    if (!isValue(value)) return undefined;
    if (name.charCodeAt(0) === 0x3a) {
      if (isRegularSeen || !takePseudo(pseudo, field, section)) {
        return undefined;
      }
      continue;
    }
    isRegularSeen = true;
    if (!isRegular(field)) return undefined;
    if (name === "content-length") {
      const length = parseLength(value);
      if (
        length === undefined ||
        (contentLength !== undefined && contentLength !== length)
      ) return undefined;
      contentLength = length;
    }
  }
  if (section === "request" && !hasTarget(pseudo)) return undefined;
  const status = section === "response" ? parseStatus(pseudo[":status"]) : 0;
  if (status === undefined) return undefined;
  return { section, contentLength, status };
}

/** By the first field: pseudo fields come first, and trailers have none. */
function kindOf([first]: HeaderList): SectionKind {
  const [name] = first ?? [""];
  if (name === ":status") return "response";
  return name.startsWith(":") ? "request" : "trailers";
}

/** False for a pseudo field that has no place here, or comes twice. */
function takePseudo(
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

function isRegular([name, value]: HeaderField): boolean {
  if (!isName(name) || CONNECTION_FIELDS.has(name)) return false;
  return name !== "te" || value.toLowerCase() === "trailers";
}

/** 101 does not exist in HTTP/2 (section 8.6). */
function parseStatus(text: string | undefined): number | undefined {
  if (text === undefined || !/^[1-5][0-9][0-9]$/.test(text)) return undefined;
  return text === "101" ? undefined : Number(text);
}

/** Sections 8.3.1 and 8.5. */
function hasTarget(pseudo: Readonly<PseudoFields>): boolean {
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

/** Token characters without upper case (section 8.2.1, RFC 9110 section 5.1). */
const NAME_CHARACTERS = characterSet(
  "!#$%&'*+-.^_`|~0123456789abcdefghijklmnopqrstuvwxyz",
);

function isName(name: string): boolean {
  if (name.length === 0) return false;
  for (let i = 0; i < name.length; i++) {
    if (NAME_CHARACTERS[name.charCodeAt(i)] !== 1) return false;
  }
  return true;
}

/** No NUL, CR or LF; no space or tab at either end (section 8.2.1). */
function isValue(value: string): boolean {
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

function characterSet(characters: string): Uint8Array {
  const set = new Uint8Array(256);
  for (const character of characters) set[character.charCodeAt(0)] = 1;
  return set;
}
