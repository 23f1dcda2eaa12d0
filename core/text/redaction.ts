/** Keeps tokens out of messages that repeat their input. */

/**
 * A session, or a token that proglog has created. The length of the random part
 * distinguishes a token from the name of a metric or a file.
 */
const TOKEN_PATTERN =
  /proglog_(?:session\.[\w.-]{32,}|[0-9a-f]{32,}|(?=[\w-]*[A-Z])[\w-]{43,})/g;

/** Returns `text` with a placeholder in place of each token. */
export function redactTokens(text: string): string {
  return text.replaceAll(TOKEN_PATTERN, "proglog_[redacted]");
}

/** Reports whether `text` contains a token. */
export function containsToken(text: string): boolean {
  return text.search(TOKEN_PATTERN) >= 0;
}
