// Loads the configuration in a worker thread. No request waits for it, and its memory is returned when it ends.

import { once } from "node:events";
import { stat } from "node:fs/promises";
import { resolve } from "node:path";
import { MessageChannel } from "node:worker_threads";
import { adviseHeap, HEAP_BYTES } from "tidegate/internal/platform";
import { inSlices, systemTimers } from "tidegate-control/base";
import { receivePieces } from "../../base/pieces.ts";
import { startWorker } from "../../base/start-worker.ts";
import { DEFAULT_FILE, findFile, type LoadOptions } from "../../config/find-file.ts";
import { type LoadedConfiguration, loadConfiguration } from "../../configuration.ts";

const WORKER = new URL("./load-worker.ts", import.meta.url);
const MAX_SMALL_BYTES = 256 * 1_024;

/** For the start. A small file does not pay for a thread. */
export function loadAtStart(options: LoadOptions): Promise<LoadedConfiguration> {
  const found = findFile(options);
  const bytes = found.state === "read" ? found.bytes : undefined;
  const isLarge = bytes && (bytes.length > MAX_SMALL_BYTES || bytes.includes("overridesFile"));
  return isLarge ? loadAside(options) : loadConfiguration(options);
}

/** For other commands. If a large file exhausts the heap, only the thread ends, and the command can report that. */
export async function loadForCommand(options: LoadOptions): Promise<LoadedConfiguration> {
  // A pipe can be read only once, so this must not read the file.
  const path = resolve(options.directory, options.file ?? DEFAULT_FILE);
  const size = await stat(path).then(
    (stats) => stats.size,
    () => 0,
  );
  return size > MAX_SMALL_BYTES ? loadAside(options) : loadConfiguration(options);
}

export async function loadAside(options: LoadOptions): Promise<LoadedConfiguration> {
  const { port1, port2: port } = new MessageChannel();
  // The result must fit into the heap of this thread.
  const forWorker = { heapBytes: HEAP_BYTES, ...options, environment: { ...options.environment } };
  const worker = startWorker(WORKER, {
    workerData: { options: forWorker, port },
    transferList: [port],
  });
  try {
    await once(worker, "exit");
    return (await inSlices(receivePieces(port1), systemTimers)) as LoadedConfiguration;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== "ERR_WORKER_OUT_OF_MEMORY") throw error;
    const message = `the configuration is too large to load: ${adviseHeap(2 * HEAP_BYTES)}`;
    return { problems: [{ message }], warnings: [], versions: [] };
  } finally {
    port1.close();
  }
}
