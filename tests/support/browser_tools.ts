/** The packages that drive and check a page in Chromium. */
import { loadTool } from "../../scripts/tools/tools.ts";

/** Playwright's launcher for Chromium. */
export const { chromium } = await loadTool("playwright-core");
/** The accessibility checker. */
export const axe = await loadTool("axe-core");
