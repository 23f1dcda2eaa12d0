/**
 * Opens `proglog console` for a three-node cluster in Chromium. Set
 * `PROGLOG_SHOTS` to a directory to save screenshots of each view in the dark
 * theme, the light theme and at phone width.
 */
import assert from "node:assert/strict";
import { join } from "node:path";
import { axe, chromium } from "../../support/browser_tools.ts";
import { CHROMIUM } from "../../interop/programs.ts";
import { Cluster, type ClusterOptions } from "./cluster.ts";
import { Workspace } from "./process.ts";

/** Timeout for each Playwright action, long enough for a busy machine. */
const WAIT_MS = 60_000;
const WIDE = { width: 1280, height: 800 };
const PHONE = { width: 390, height: 844 };

/**
 * A running console, the cluster behind it, and the browser page that shows it.
 */
export interface ConsoleSession {
  readonly url: string;
  readonly cluster: Cluster;
  readonly workspace: Workspace;
  readonly page;
}

/**
 * Starts a cluster and its console, and runs `test` with the page open. Fails
 * if the page throws an error or requests anything from another origin.
 */
export async function withConsole(
  test: (session: ConsoleSession) => Promise<void>,
  options: ClusterOptions = {},
): Promise<void> {
  await Workspace.use(async (workspace) => {
    const cluster = await Cluster.start(workspace, options);
    await openConsole(cluster, [], test);
  });
}

/** Like `withConsole`, for a running cluster and with more arguments for the command. */
export async function openConsole(
  cluster: Cluster,
  args: readonly string[],
  test: (session: ConsoleSession) => Promise<void>,
): Promise<void> {
  const { workspace } = cluster;
  const child = workspace.spawn(["console", ...args, ...cluster.addresses]);
  const reader = child.stdout.pipeThrough(new TextDecoderStream())
    .getReader();
  const { value = "" } = await reader.read();
  const url = /http:\S+/.exec(value)?.[0] ?? assert.fail(value);
  const browser = await chromium.launch({
    executablePath: CHROMIUM,
    args: ["--no-sandbox"],
  });
  try {
    const page = await browser.newPage({ viewport: WIDE });
    page.setDefaultTimeout(WAIT_MS);
    const errors: string[] = [];
    page.on("pageerror", (error) => errors.push(error.message));
    page.on("request", (request) => {
      const isSameOrigin = request.url().startsWith(new URL(url).origin);
      if (!isSameOrigin && !request.url().startsWith("data:")) {
        errors.push(`Unexpected request for ${request.url()}`);
      }
    });
    await page.goto(url);
    await page.evaluate(axe.source);
    await test({ url, cluster, workspace, page });
    assert.deepEqual(errors, []);
  } finally {
    await browser.close();
    child.kill("SIGTERM");
    await reader.cancel();
    await child.stderr.cancel();
    assert.equal((await child.status).code, 0);
  }
}

/**
 * Asserts that the current view has no accessibility violations in either color
 * scheme, and that it fits the width of a phone.
 */
export async function checkAccessibility(
  page,
  name: string,
): Promise<void> {
  for (const colorScheme of ["light", "dark"] as const) {
    await page.emulateMedia({ colorScheme });
    await saveScreenshot(page, `${name}-${colorScheme}`);
    const violations = await page.evaluate(
      "axe.run().then(({violations}) => violations.map(({id, help, nodes}) => id + ': ' + help + ' ' + nodes[0].html))",
    );
    assert.deepEqual(violations, [], `${name}, ${colorScheme}`);
  }
  await page.setViewportSize(PHONE);
  await saveScreenshot(page, `${name}-phone`);
  const widthMax = await page.evaluate("document.documentElement.scrollWidth");
  assert.equal(widthMax, PHONE.width, `${name} is too wide for a phone`);
  await page.setViewportSize(WIDE);
}

/** Saves a screenshot if `PROGLOG_SHOTS` is set. */
export async function saveScreenshot(page, name: string): Promise<void> {
  const directory = Deno.env.get("PROGLOG_SHOTS");
  if (directory === undefined) return;
  await page.screenshot({ path: join(directory, `${name}.png`) });
}
