/**
 * Validates and loads the `tls` and `token` options, which a client uses to
 * verify agents and to authenticate itself.
 */
import {
  bytes,
  type Checks,
  describeType,
  invalidArgumentError,
  readOptions,
  text,
} from "../../core/text/arguments.ts";
import {
  type CertificateFiles,
  type CertificateTexts,
  readOwnCertificate,
} from "../auth/certificate_files.ts";
import type { CertificateMaterial } from "../../certs/material.ts";
import { formatCertificates, parseCertificates } from "../../certs/pem.ts";
import { readPem } from "../auth/pem_file.ts";
import { containsToken } from "../../core/text/redaction.ts";
import { pathExists, readText } from "../os/files.ts";
import type { DialMaterial } from "../transport/connector.ts";
import { ProglogError } from "../../core/errors.ts";

/**
 * A client certificate, its private key and the CA certificate, each as PEM
 * text or PEM bytes.
 */
export type CertificatePems = {
  readonly [Name in keyof CertificateTexts]: string | Uint8Array;
};

/**
 * TLS settings without a client certificate: only the CA, as a path or as PEM
 * data.
 */
export type CaOnlyTls =
  | Pick<CertificateFiles, "caFile">
  | Pick<CertificatePems, "ca">;

/** The `tls` option after validation. */
export type CheckedTls =
  | CertificateFiles
  | CertificateTexts
  | Pick<CertificateFiles, "caFile">
  | Pick<CertificateTexts, "ca">;

/** The options of a client that select its credentials. */
export interface CredentialOptions {
  readonly tls?: CheckedTls | undefined;
  readonly token?: unknown;
  readonly tokenFile?: string | undefined;
}

/** The TLS material and the bearer token of a connection. */
export interface Credentials {
  readonly tls:
    | DialMaterial & Partial<Pick<CertificateMaterial, "firstCaToExpire">>
    | undefined;
  readonly token: string | undefined;
}

const FILE_CHECKS = {
  certFile: text,
  keyFile: text,
  caFile: text,
} satisfies Checks<CertificateFiles>;
const PEM_CHECKS = {
  cert: checkPem,
  key: checkPem,
  ca: checkPem,
} satisfies Checks<CertificateTexts>;

/** Validates the `tls` option. Throws `invalid_argument`. */
export function checkTls(value: unknown, name: string): CheckedTls {
  const { cert, certFile, key, keyFile, ca, caFile } = Object(value);
  const isInlinePem = Boolean(cert || (!certFile && (key || ca)));
  const context = { call: "createClient()", name };
  if ((cert ?? certFile ?? key ?? keyFile ?? undefined) === undefined) {
    return isInlinePem || (ca === "" && caFile === undefined)
      ? readOptions(value, { ca: checkPem }, context)
      : readOptions(value, { caFile: text }, context);
  }
  return isInlinePem
    ? readOptions(value, PEM_CHECKS, context)
    : readOptions(value, FILE_CHECKS, context);
}

function checkPem(value: unknown, name: string): string {
  return typeof value === "string"
    ? value
    : new TextDecoder().decode(bytes(value, name));
}

/**
 * Reads and validates the certificates. A token is refused unless there is TLS without a
 * client certificate: it must not travel in plain text, and an agent ignores it
 * if a certificate identifies the caller.
 */
export function loadCredentials(
  { tls, token, tokenFile }: CredentialOptions,
  nowMs: number,
): Credentials {
  if (tls !== undefined && !("cert" in tls || "certFile" in tls)) {
    const caPem = "ca" in tls
      ? { path: "tls.ca", text: tls.ca }
      : readPem(tls.caFile, { noun: "certificate file", kind: "certificate" });
    return {
      tls: { ca: formatCertificates(parseCertificates(caPem)) },
      token: loadToken({ token, tokenFile }),
    };
  }
  if ((token ?? tokenFile) !== undefined) {
    const reason = tls === undefined
      ? "it is sent only over TLS; set tls: { caFile }"
      : "the client certificate identifies the caller; set only the CA in tls";
    throw new ProglogError(
      "invalid_argument",
      `Cannot use the token: ${reason}`,
      { details: { argument: "token" } },
    );
  }
  return {
    tls: tls && readOwnCertificate(tls, { use: "client", nowMs }),
    token: undefined,
  };
}

/** Returns the token of the options, if any. No error contains it. */
export function loadToken(
  { token, tokenFile }: CredentialOptions,
): string | undefined {
  if (tokenFile === undefined) {
    return token === undefined ? undefined : checkToken(token, "token");
  }
  if (token !== undefined) {
    throw invalidArgumentError("token", {
      actual: "both",
      expected: '"token" or "tokenFile"',
    });
  }
  if (containsToken(tokenFile) && !pathExists(tokenFile)) {
    throw new ProglogError(
      "invalid_argument",
      "Cannot read the token file: its path is a token; give the path of a file that contains the token, or set PROGLOG_AUTH_TOKEN",
      { details: { argument: "tokenFile" } },
    );
  }
  const content = readText(tokenFile, { noun: "token file", kind: "tokens" });
  if (content.trim() === "") {
    throw new ProglogError(
      "invalid_argument",
      `Cannot use the token file ${tokenFile}: it is empty; write the output of "proglog users token create NAME" to it`,
      { details: { argument: "tokenFile" } },
    );
  }
  return checkToken(content, `token in ${tokenFile}`);
}

/**
 * Validates a token and trims surrounding whitespace, such as the final newline
 * of a file. Error messages never include the token.
 */
function checkToken(value: unknown, name: string): string {
  const token = typeof value === "string" ? value.trim() : undefined;
  if (token !== undefined && /^[\x21-\x7e]+$/.test(token)) return token;
  throw invalidArgumentError(name, {
    actual: token === undefined ? describeType(value) : "the string",
    expected:
      "one word of printable ASCII, as `proglog users token create` prints it",
  });
}
