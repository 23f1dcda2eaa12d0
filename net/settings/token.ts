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
  const hasVariable = (name: string): boolean =>
    Boolean(env(toVariableName(name)));
  const hasKey = (name: string): boolean => context.has(name);
  const token = env(TOKEN_VARIABLE);
  for (const has of [hasFlag, hasVariable, hasKey]) {
    if (has === hasVariable && token) return { token };
    if (has("token-file")) break;
    if (has("as") || has("tls-cert-file")) return undefined;
  }
  return tokenFile === undefined ? undefined : { tokenFile };
}
