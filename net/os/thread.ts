/** Starts worker threads, and connects a worker to its parent. */

/** The receiver of a thread's events. */
export interface ThreadListener<In> {
  onMessage(message: In): void;
  /** Called if the thread has failed or could not start. */
  onExit(reason: string): void;
}

/** Sends a message. The buffers in `transfer` move to the receiver. */
type Send<Out> = (message: Out, transfer?: ArrayBuffer[]) => void;

/** A running thread. */
export interface Thread<Out> {
  readonly send: Send<Out>;
  terminate(): void;
}

/** Runs a module on a new thread. A failure of the thread does not end the process. */
export function startThread<In, Out>(
  { url, name }: { readonly url: URL; readonly name: string },
  listener: ThreadListener<In>,
): Thread<Out> {
  let worker: Worker | undefined;
  try {
    const entryUrl = hasWorkingDirectory() ? url : createLoader(url);
    worker = new Worker(entryUrl, { type: "module", name });
    worker.onmessage = ({ data }) => listener.onMessage(data);
    worker.onmessageerror = () => listener.onExit("a message is invalid");
    worker.onerror = (event) => {
      event.preventDefault();
      listener.onExit(event.message);
    };
  } catch (error) {
    queueMicrotask(() => listener.onExit(`${error}`));
  }
  return {
    send: (message, transfer = []) => worker?.postMessage(message, transfer),
    terminate: () => worker?.terminate(),
  };
}

function hasWorkingDirectory(): boolean {
  try {
    Deno.cwd();
    return true;
  } catch (error) {
    if (error instanceof Deno.errors.NotFound) return false;
    throw error;
  }
}

/**
 * Returns a module that loads a thread's module although the working directory has been
 * deleted. Deno calls `Deno.cwd` when a thread first imports `node:process`. Changing
 * the directory instead would change the meaning of the process's relative paths.
 */
function createLoader(url: URL): URL {
  const source = `
    const early = [];
    onmessage = (event) => early.push(event);
    Deno.cwd = () => "/";
    await import(${JSON.stringify(url.href)});
    for (const event of early) onmessage(event);`;
  return new URL(`data:text/javascript;base64,${btoa(source)}`);
}

/** Receives the messages of this thread's parent, and returns a sender to it. */
export function connectToParent<In, Out>(
  onMessage: (message: In) => void,
): Send<Out> {
  const scope = globalThis as unknown as Worker;
  scope.onmessage = ({ data }) => onMessage(data);
  return (message, transfer = []) => scope.postMessage(message, transfer);
}
