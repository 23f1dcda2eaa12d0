/** Starts the pack worker of an agent on a thread of the operating system. */
import type {
  WorkerListener,
  WorkerThread,
} from "../../core/replica/packs/worker/messages.ts";
import { startThread } from "../os/thread.ts";

/** Starts a thread that runs pack_thread_main.ts. */
export function startPackThread(listener: WorkerListener): WorkerThread {
  // In a bundle, scripts/release/chunk_archive.ts replaces this expression.
  const url = new URL("./pack_thread_main.ts", import.meta.url);
  return startThread({ url, name: "pack-worker" }, listener);
}
