// deno-lint-ignore-file no-console
/**
 * Streams the output of a simulated AI model through the resumable store. The
 * first reader disconnects partway and resumes from its cursor, and a second
 * reader then reads the complete answer.
 *
 *   proglog agent --insecure
 *   deno run -A examples/resumable_chat.ts http://127.0.0.1:8400
 *
 * For a cluster, separate the URLs with commas. For agents with TLS, use https
 * URLs, set DENO_CERT to ca.pem, and pass a token as the second argument.
 */
import process from "node:process";
import { setTimeout as sleep } from "node:timers/promises";
import { createResumableStreamContext } from "npm:assistant-stream@0.3.58/resumable";
import { createResumableStore } from "../net/client/resumable.ts";

const [urls = "http://127.0.0.1:8400", token] = process.argv.slice(2);
const store = createResumableStore({ url: urls.split(","), token });
const context = createResumableStreamContext({ store });
const id = `chat-${crypto.randomUUID()}`;

/** Simulates a model. Any stream of bytes works. */
function generateAnswer(): ReadableStream<Uint8Array> {
  const words = ["The", " answer", " goes", " on", " without", " readers."];
  return ReadableStream.from(words)
    .pipeThrough(
      new TransformStream({
        async transform(word, controller) {
          controller.enqueue(word);
          await sleep(50);
        },
      }),
    )
    .pipeThrough(new TextEncoderStream());
}

/**
 * Reads from `cursor` until the answer ends or `wordsMax` words have arrived.
 */
async function readAnswer(cursor: string, wordsMax = Infinity) {
  const controller = new AbortController();
  const decoder = new TextDecoder();
  let text = "";
  for await (const entry of store.read(id, cursor, controller.signal)) {
    text += decoder.decode(entry.chunk, { stream: true });
    cursor = entry.cursor;
    if (text.split(" ").length >= wordsMax) controller.abort();
  }
  return { text, cursor };
}

// The first call of `run` starts the model; later calls read its answer.
const answer = await context.run(id, generateAnswer);
await answer.cancel();

const firstRead = await readAnswer("", 3);
console.log(
  `the first reader leaves: "${firstRead.text}" (${await store.status(id)})`,
);
const resumedRead = await readAnswer(firstRead.cursor);
console.log(`it comes back, and has: "${firstRead.text}${resumedRead.text}"`);

const secondReaderStream = await context.resume(id);
console.log(`a second tab: "${await new Response(secondReaderStream).text()}"`);
await context.delete(id);
