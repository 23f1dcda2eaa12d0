/** Parses JSON whose fields the caller validates. */

/** Parses a JSON object. Returns an empty object for invalid JSON. */
export function parseObject(text: string): Record<string, unknown> {
  try {
    return Object(JSON.parse(text));
  } catch (error) {
    if (!(error instanceof SyntaxError)) throw error;
    return {};
  }
}
