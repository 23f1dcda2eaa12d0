/**
 * Serves `GET /` on the client port: a short description of the service, with
 * example commands that can be run as printed. Browsers get HTML and other
 * clients get plain text. The page reveals nothing about the node's state.
 */
import { getHeader, sendResponse } from "../protocol/http/response.ts";
import type { HttpHead, HttpRoute } from "../protocol/http/types.ts";

/** The settings from which the example commands are built. */
export interface HomePageOptions {
  /** The "host:port" address at which clients reach this agent. */
  readonly address: string;
  readonly security: "tls" | "insecure";
}

/**
 * Returns the route for the home page, or undefined if the request has another
 * path or method.
 */
export function routeHomePage(
  { method, path, headers }: HttpHead,
  options: HomePageOptions,
): HttpRoute | undefined {
  if (path !== "/" || !["GET", "HEAD"].includes(method)) return undefined;
  const accept = getHeader({ headers }, "accept") ?? "";
  const page = accept.includes("text/html")
    ? { type: "text/html", body: renderHtml(options) }
    : { type: "text/plain", body: renderText(options) };
  return {
    bodyBytesMax: 0,
    handle: (_, response) => {
      sendResponse(response, {
        status: 200,
        headers: [
          ["content-type", `${page.type}; charset=utf-8`],
          ["vary", "accept"],
        ],
        body: new TextEncoder().encode(page.body),
      });
      return Promise.resolve();
    },
  };
}

const DESCRIPTION =
  "This is proglog, a distributed commit log. Programs use this port over HTTP and gRPC.";

interface Example {
  readonly title: string;
  readonly commands: readonly string[];
}

function listExamples(
  { address, security }: HomePageOptions,
): readonly Example[] {
  const connectionFlags = security === "tls"
    ? `--addr ${address}`
    : `--insecure --addr ${address}`;
  const streamUrl = `http://${address}/v1/stream/hello`;
  const produceConsumeCommands = security === "tls"
    ? [
      `proglog produce ${connectionFlags} Hello`,
      `proglog consume ${connectionFlags}`,
    ]
    : [`curl -X PUT ${streamUrl} -d 'Hello'`, `curl ${streamUrl}`];
  return [
    { title: "Write a record and read it:", commands: produceConsumeCommands },
    {
      title: "Browse the cluster and its records:",
      commands: [`proglog console ${connectionFlags}`],
    },
    { title: "List all commands:", commands: ["proglog help"] },
  ];
}

function renderText(options: HomePageOptions): string {
  const sections = listExamples(options).map(({ title, commands }) =>
    `${title}\n\n${commands.map((command) => `  ${command}\n`).join("")}`
  );
  return [`${DESCRIPTION}\n`, ...sections].join("\n");
}

function renderHtml(options: HomePageOptions): string {
  const sections = listExamples(options).map(({ title, commands }) =>
    `<p>${title}</p>\n<pre>${commands.join("\n")}</pre>\n`
  );
  return `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width">
<meta name="color-scheme" content="light dark">
<title>proglog</title>
<style>
body { font: 16px/1.5 system-ui, sans-serif; max-width: 46rem; margin: 3rem auto; padding: 0 1rem }
pre { overflow-x: auto; padding: .75rem 1rem; border: 1px solid #8886; border-radius: .4rem }
</style>
<h1>proglog</h1>
<p>${DESCRIPTION}</p>
${sections.join("")}</html>
`;
}
