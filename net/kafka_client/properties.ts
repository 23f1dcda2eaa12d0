/** Parses Kafka's client properties: Java's `.properties` syntax, and JAAS options. */

/** A comment, or a key and its value. A backslash at its end continues a line. */
const ENTRY = /^(?:[#!].*|([^\s=:]+)[ \t]*[=:]?((?:\\[^]|[^\\\n])*))/gm;
/** The keys that only librdkafka has. Its files have no escapes. */
const LITERAL_KEY =
  /^(sasl\.(username|password)|ssl\.(ca|key|certificate)\.location)$/;
const ESCAPES: Record<string, string> = { t: "\t", n: "\n", r: "\r", f: "\f" };
/** An option's name, and its value with or without quotes. */
const JAAS_OPTION =
  /\b(\w+)\s*=\s*(?:(["'])((?:\\.|[^\\])*?)\2|([\w.$@+/=-]+))/g;

/** Returns the properties in a file, without the whitespace around their values. */
export function parseProperties(content: string): Map<string, string> {
  const lines = content.split(/\r\n?|\n/).map((line) => line.trim());
  const properties = new Map<string, string>();
  for (const [, key, text = ""] of lines.join("\n").matchAll(ENTRY)) {
    if (key === undefined) continue;
    const joined = text.replaceAll("\\\n", "");
    const value = LITERAL_KEY.test(key) ? joined : unescape(joined);
    properties.set(key, value.trim());
  }
  return properties;
}

/** Returns the value of an option in a JAAS configuration. */
export function findJaasOption(jaas: string, name: string): string | undefined {
  const option = jaas.matchAll(JAAS_OPTION).find(([, key]) => key === name);
  return option && unescape(option[3] ?? option[4]!);
}

function unescape(text: string): string {
  return text.replace(/\\(?:u([\da-fA-F]{4})|(.))/g, (_, hex, char) => {
    return hex ? String.fromCharCode(parseInt(hex, 16)) : ESCAPES[char] ?? char;
  });
}
