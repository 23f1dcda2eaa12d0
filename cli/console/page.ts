/** Serves the console's page, and sets the headers that protect it. */
import { Buffer } from "node:buffer";
import { createHash } from "node:crypto";
import { gunzipSync, gzipSync } from "node:zlib";
import { sendResponse } from "../../net/protocol/http/response.ts";
import type { HttpRoute } from "../../net/protocol/http/types.ts";
import type { HeaderList } from "../../net/protocol/http2/types.ts";
import { PAGE_GZIP_BASE64 } from "./gen/page.ts";

/** The settings that the page reads from the attributes of its root element. */
export interface PageSettings {
  /** Whether the page hides the controls that make changes. */
  readonly isReadOnly: boolean;
  readonly hasLogins: boolean;
  /** Whether every visitor acts as the anonymous subject. */
  readonly isAnonymous: boolean;
  readonly hasSchemas: boolean;
  /** The prefix of the paths that the page requests, without a final slash. */
  readonly basePath: string;
}

/** Returns the route of the page. */
export function createPageRoute(settings: PageSettings): HttpRoute {
  const page = gunzipSync(Buffer.from(PAGE_GZIP_BASE64, "base64")).toString();
  const body = gzipSync(
    page.replace("<html ", () => `<html ${formatAttributes(settings)}`),
  );
  const headers: HeaderList = [
    ["content-type", "text/html; charset=utf-8"],
    ["content-encoding", "gzip"],
    ["content-security-policy", formatPolicy(page)],
    // Browsers ignore this header without TLS, and log an error.
    ...settings.hasLogins
      ? [["cross-origin-opener-policy", "same-origin"] as const]
      : [],
  ];
  return {
    bodyBytesMax: 0,
    handle: (_, response) => {
      sendResponse(response, { status: 200, headers, body });
      return Promise.resolve();
    },
  };
}

function formatAttributes(settings: PageSettings): string {
  return [
    settings.isReadOnly ? "data-read-only " : "",
    settings.hasLogins ? "data-logins " : "",
    settings.isAnonymous ? "data-anonymous " : "",
    settings.hasSchemas ? "data-schemas " : "",
    settings.basePath === "" ? "" : `data-base-path="${settings.basePath}" `,
  ].join("");
}

/**
 * Returns the Content Security Policy. Only the page's own script runs. It may use eval,
 * because record filters are JavaScript that the user types.
 */
function formatPolicy(page: string): string {
  const [, script = ""] = /<script type="module">([^]*)<\/script>/.exec(page) ??
    [];
  const hash = createHash("sha256").update(script).digest("base64");
  return `default-src 'none'; script-src 'sha256-${hash}' 'unsafe-eval'; style-src 'unsafe-inline'; connect-src 'self'; img-src data:; base-uri 'none'; form-action 'none'; frame-ancestors 'none'`;
}
