/** Gives the commands another clock than the agents that run in the same process. */
const CLI_URL = new URL("../../../cli/", import.meta.url).href;

/** Moves the time that the code in `cli/` reads, until the result is disposed. */
export function skewLocalClock(aheadMs: number): Disposable {
  const { now } = Date;
  Date.now = () => {
    const caller = new Error().stack?.split("\n")[2] ?? "";
    return now() + (caller.includes(CLI_URL) ? aheadMs : 0);
  };
  return { [Symbol.dispose]: () => Date.now = now };
}
