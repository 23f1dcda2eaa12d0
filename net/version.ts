/**
 * The version of proglog, as reported by `proglog --version` and GetStatus. A
 * test checks that it equals `version` in deno.json.
 */
export const VERSION = "0.10.0";
