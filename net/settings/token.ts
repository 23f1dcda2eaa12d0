/** Chooses between a token and a client certificate, for commands and the library. */
import { ProglogError } from "../../core/errors.ts";
import type { ConfigValues } from "./config_file.ts";
import { type Environment, toVariableName } from "./sources.ts";

/**
 * The variable that holds a token. There is no flag, because other users can read a command
 * line.
 */
const TOKEN_VARIABLE = "PROGLOG_AUTH_TOKEN";

/** The variables that select a credential. */
const CREDENTIAL_VARIABLES = [
  TOKEN_VARIABLE,
  ...["token-file", "as", "tls-cert-file"].map(toVariableName),
];

/** Names that people guess for those variables. */
export const GUESSED_VARIABLES: readonly string[] = [
  "token",
  "api-token",
  "api-key",
  "access-token",
  "bearer-token",
  "auth",
  "authtoken",
  "auth-token-file",
  "tokenfile",
  "token-path",
  "user",
  "username",
  "password",
].map(toVariableName);

/** A token, or the path of a file that contains one. */
export type TokenSetting = { readonly token: string } | {
  readonly tokenFile: string;
};

/** The sources of settings, in order of precedence. */
export interface TokenSources {
  readonly hasFlag?: (name: string) => boolean;
  readonly env: Environment;
  readonly context: ConfigValues;
}

/**
 * Returns the token to use, or undefined for a certificate. The first source that names
 * either one decides, and prefers a token. `tokenFile` is the effective `token-file`.
 */
export function selectToken(
  tokenFile: string | undefined,
  { hasFlag = () => false, env, context }: TokenSources,
): TokenSetting | undefined {
  const fromFlags = findCredential(hasFlag);
  const token = env(TOKEN_VARIABLE);
  if (fromFlags === undefined && token) return { token };
  const credential = fromFlags ??
    findCredential((name) => Boolean(env(toVariableName(name)))) ??
    findCredential((name) => context.has(name));
  if (credential === "certificate" || tokenFile === undefined) return undefined;
  return { tokenFile };
}

/**
 * Throws `invalid_argument` if the environment tries to name a credential but selects
 * none. Call it before using the default certificate, which is that of root.
 */
export function checkNoCredentialIntended(env: Environment): void {
  const empty = CREDENTIAL_VARIABLES.find((name) => env(name) === "");
  const guess = GUESSED_VARIABLES.find((name) => env(name) !== undefined);
  if ((empty ?? guess) === undefined) return;
  const problem = empty === undefined
    ? `${guess} is not a setting: set ${TOKEN_VARIABLE} to a token, or PROGLOG_TOKEN_FILE to its file`
    : `${empty} is empty: give it a value`;
  throw new ProglogError(
    "invalid_argument",
    `The environment variable ${problem}, or unset it to connect as root`,
  );
}

/** Returns the kind of credential that one source of settings names, if any. */
function findCredential(
  has: (name: string) => boolean,
): "token_file" | "certificate" | undefined {
  if (has("token-file")) return "token_file";
  return has("as") || has("tls-cert-file") ? "certificate" : undefined;
}
