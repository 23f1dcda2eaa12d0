/**
 * Extracts text from the responses of S3 and STS. Their XML documents are flat
 * and have no recursive elements, so a general parser is not needed.
 */

const ENTITIES: Readonly<Record<string, string>> = {
  amp: "&",
  lt: "<",
  gt: ">",
  quot: '"',
  apos: "'",
};
const CODE_POINT_MAX = 0x10ffff;
const QUOTE_LENGTH_MAX = 400;

/** Returns the undecoded content of each element called `name`. */
export function findElements(xml: string, name: string): string[] {
  const contents: string[] = [];
  const startTag = new RegExp(`<${name}(?:\\s[^<>]*)?>`, "g");
  while (startTag.test(xml)) {
    const end = xml.indexOf(`</${name}>`, startTag.lastIndex);
    if (end < 0) break;
    contents.push(xml.slice(startTag.lastIndex, end));
    startTag.lastIndex = end;
  }
  return contents;
}

/** Returns the decoded text of the first element called `name`. */
export function findText(xml: string, name: string): string | undefined {
  return findElements(xml, name)[0]?.replace(
    /&(?:(amp|lt|gt|quot|apos)|#(\d+|x[\da-fA-F]+));/g,
    (reference: string, entity?: string, number?: string) => {
      if (entity !== undefined) return ENTITIES[entity] ?? reference;
      const codePoint = Number(`0${number}`);
      return codePoint <= CODE_POINT_MAX
        ? String.fromCodePoint(codePoint)
        : reference;
    },
  );
}

/**
 * Returns a server's text in a form that an error may include: one line of
 * bounded length, without any of `secrets`.
 */
export function sanitize(
  text: string,
  secrets: readonly (string | undefined)[],
): string {
  let result = text;
  for (const secret of secrets) {
    if (!secret) continue;
    result = result.replaceAll(secret, "[redacted]")
      .replaceAll(encodeURIComponent(secret), "[redacted]");
  }
  return result.replace(/[\s\p{Cc}]+/gu, " ").trim().replace(/\.$/, "")
    .slice(0, QUOTE_LENGTH_MAX);
}
