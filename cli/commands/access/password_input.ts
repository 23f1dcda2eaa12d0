/** Reads a password from stdin. An argument would be visible to other users. */
import { ProglogError } from "../../../core/errors.ts";
import { exitProcess, onSignal } from "../../../net/os/process.ts";
import {
  isTerminal,
  setInputMode,
  standardInput,
  tryWriteStderr,
} from "../../../net/os/terminal.ts";

const PASSWORD_CHARS_MAX = 1024;

/** Prompts twice without echo on a terminal, and otherwise reads one line from stdin. */
export async function readPassword(): Promise<string> {
  const password = isTerminal("stdin")
    ? await promptTwice()
    : await readPiped();
  if (password === "") {
    throw passwordError("it is empty; type it, or pipe it to stdin");
  }
  if (password.length > PASSWORD_CHARS_MAX) {
    throw passwordError(`it has more than ${PASSWORD_CHARS_MAX} characters`);
  }
  if (/[\p{Cc}\ufffd]/u.test(password)) {
    throw passwordError(
      "it must be one line of UTF-8 without control characters",
    );
  }
  return password;
}

async function* readCharacters(): AsyncGenerator<string> {
  const decoder = new TextDecoder();
  for await (const chunk of standardInput().values({ preventCancel: true })) {
    yield* decoder.decode(chunk, { stream: true });
  }
  yield* decoder.decode();
}

async function readPiped(): Promise<string> {
  let text = "";
  for await (const character of readCharacters()) {
    text += character;
    if (text.length > 2 * PASSWORD_CHARS_MAX) break;
  }
  return text.replace(/\r?\n$/, "");
}

async function promptTwice(): Promise<string> {
  const typed: string[] = [];
  let first: string | undefined;
  // Ctrl-C must not leave the terminal without echo.
  const unlisten = onSignal(["SIGINT"], () => {
    setInputMode("lines");
    exitProcess(130);
  });
  setInputMode("keys");
  try {
    tryWriteStderr("Password: ");
    for await (const key of readCharacters()) {
      if (key === "\x03" || key === "\x04") break;
      if (key === "\x7f" || key === "\b") typed.pop();
      else if (key !== "\r" && key !== "\n") typed.push(key);
      else if (first === undefined) {
        first = typed.splice(0).join("");
        tryWriteStderr("\r\nRepeat the password: ");
      } else if (first === typed.join("")) return first;
      else throw passwordError("the two entries differ");
    }
  } finally {
    unlisten();
    setInputMode("lines");
    tryWriteStderr("\n");
  }
  throw new ProglogError("cancelled", "Nothing was changed", {
    details: { kind: "not_confirmed" },
  });
}

function passwordError(reason: string): ProglogError {
  return new ProglogError(
    "invalid_argument",
    `Cannot use the password: ${reason}`,
  );
}
