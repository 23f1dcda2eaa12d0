/**
 * The regular expression engine for untrusted patterns: re2js, a port of RE2.
 * Matching takes linear time, but callers must limit the cost of compilation.
 */
export { RE2JS, RE2JSException } from "re2js";
