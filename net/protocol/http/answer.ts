/** Short ways to answer a request, and to read its head. */
import type { Clock } from "../../../core/env.ts";
import type { HeaderList } from "../http2/types.ts";
import type { HttpHead, HttpResponse, HttpRoute } from "./types.ts";

export function headerOf(
  { headers }: Pick<HttpHead, "headers">,
  name: string,
): string | undefined {
  for (const field of headers) if (field[0] === name) return field[1];
  return undefined;
}

/** Path and query of a request target. */
export function splitTarget(target: string): { path: string; query: string } {
  const at = target.indexOf("?");
  return at === -1
    ? { path: target, query: "" }
    : { path: target.slice(0, at), query: target.slice(at + 1) };
}

/**
 * For an answer whose parts are read as they come: without it nginx gathers them. It
 * takes the field out itself.
 */
export const UNBUFFERED: HeaderList = [["x-accel-buffering", "no"]];

/** The Date of an answer (RFC 9110 section 6.6.1), made once a second. */
export function httpDate(clock: Pick<Clock, "wallMs">): () => string {
  let second = -1;
  let text = "";
  return () => {
    const now = Math.floor(clock.wallMs() / 1_000);
    if (now === second) return text;
    second = now;
    return text = new Date(now * 1_000).toUTCString();
  };
}

/** An answer that is there as a whole. */
export function answerWhole(
  answer: HttpResponse,
  whole: {
    readonly status: number;
    readonly headers: HeaderList;
    readonly body: Uint8Array;
  },
): void {
  if (answer.isClosed) return;
  const { status, headers, body } = whole;
  answer.start(status, [...headers, ["content-length", String(body.length)]]);
  if (body.length > 0) answer.write(body);
  answer.end();
}

export function answerText(
  answer: HttpResponse,
  status: number,
  text: string,
): void {
  answerWhole(answer, {
    status,
    headers: [["content-type", "text/plain; charset=utf-8"]],
    body: new TextEncoder().encode(`${text}\n`),
  });
}

/** For what has no other answer, whatever the body is. */
export function textRoute(
  status: number,
  text: string,
  headers: HeaderList = [],
): HttpRoute {
  return {
    bodyBytesMax: 0,
    handle: (_, answer) => {
      answerWhole(answer, {
        status,
        headers: [["content-type", "text/plain; charset=utf-8"], ...headers],
        body: new TextEncoder().encode(`${text}\n`),
      });
      return Promise.resolve();
    },
  };
}
