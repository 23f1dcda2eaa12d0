/** Runs a program with npm dependencies in a Chromium page. */
import { chromium } from "../support/browser_tools.ts";
import { CHROMIUM } from "./programs.ts";

/**
 * Bundles `program`, a file in `directory` that sets `globalThis.run`, and
 * loads it into the page at the URL `page`. Returns the value of `expression`
 * in that page.
 */
export async function runInChromium(
  { directory, program, page, expression }: {
    readonly directory: string;
    readonly program: string;
    readonly page: string;
    readonly expression: string;
  },
): Promise<string> {
  const { stdout } = await new Deno.Command(Deno.execPath(), {
    args: [
      "bundle",
      "--quiet",
      "--node-modules-dir=manual",
      "--platform",
      "browser",
      program,
    ],
    cwd: directory,
    stderr: "inherit",
  }).output();
  const browser = await chromium.launch({
    executablePath: CHROMIUM,
    // The browser does not trust the test CA.
    args: ["--no-sandbox", "--ignore-certificate-errors"],
  });
  try {
    const tab = await browser.newPage();
    await tab.goto(page);
    const content = new TextDecoder().decode(stdout);
    await tab.addScriptTag({ type: "module", content });
    await tab.waitForFunction("globalThis.run !== undefined");
    return await tab.evaluate(expression);
  } finally {
    await browser.close();
  }
}
