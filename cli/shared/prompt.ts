/** Asks the user at a terminal to confirm a change. */
import { escapeInvisible } from "../../core/names.ts";
import { isTerminal, promptLine } from "../../net/os/terminal.ts";

/**
 * An interface for prompting the user, so that tests can supply the replies.
 */
export interface Prompter {
  /** Whether a question can be asked. It never decides what a command means. */
  readonly isInteractive: boolean;
  /**
   * Prints a question and returns the line that the user typed, or undefined at
   * the end of input.
   */
  prompt(question: string): Promise<string | undefined>;
}

/** The prompter of the process's terminal. */
export const TERMINAL_PROMPTER: Prompter = {
  get isInteractive() {
    return isTerminal("stdin") && isTerminal("stderr");
  },
  prompt: promptLine,
};

/** Prints lines that end with a question, and reports whether the user agrees. */
export async function askYesOrNo(
  prompter: Prompter,
  lines: readonly string[],
): Promise<boolean> {
  const text = lines.map(escapeInvisible).join("\n");
  const reply = await prompter.prompt(`${text} [y/N] `);
  return /^y(es)?$/i.test(reply?.trim() ?? "");
}
