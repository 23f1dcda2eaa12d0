// The event trace of a simulation, for replays and determinism tests.

/**
 * Collects or prints the lines of a trace. Lines are formatted only if tracing
 * is on.
 */
export class Trace {
  readonly isOn: boolean;
  /** The collected lines. It stays empty if a `print` function was given. */
  readonly lines: string[] = [];
  readonly #print: ((line: string) => void) | undefined;

  constructor(
    options: { mode: "off" | "keep"; print?: (line: string) => void },
  ) {
    this.isOn = options.mode === "keep" || options.print !== undefined;
    this.#print = options.print;
  }

  /** Adds the line that `line` returns, if tracing is on. */
  add(line: () => string): void {
    if (!this.isOn) return;
    if (this.#print) this.#print(line());
    else this.lines.push(line());
  }
}
