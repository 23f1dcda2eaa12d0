/** Chooses between a token and a client certificate, for commands and the library. */
import type { ConfigValues } from "./config_file.ts";
import { type Environment, toVariableName } from "./sources.ts";

/**
 * The variable that holds a token. There is no flag, because other users can read a command
 * line. PROGLOG_TOKEN belongs to applications, and is ignored.
 */
const TOKEN_VARIABLE = "PROGLOG_AUTH_TOKEN";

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

/** Returns the kind of credential that one source of settings names, if any. */
function findCredential(
  has: (name: string) => boolean,
): "token_file" | "certificate" | undefined {
  if (has("token-file")) return "token_file";
  return has("as") || has("tls-cert-file") ? "certificate" : undefined;
}
