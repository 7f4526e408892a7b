// Loads the configuration in a worker thread. No request waits for it, and its memory is returned when it ends.

import { once } from "node:events";
import { setFlagsFromString } from "node:v8";
import { MessageChannel, Worker } from "node:worker_threads";
import { inSlices, systemTimers } from "tidegate-control/base";
import { receivePieces } from "../../base/pieces.ts";
import { findFile, type LoadOptions } from "../../config/find-file.ts";
import { type LoadedConfiguration, loadConfiguration } from "../../configuration.ts";

const WORKER = new URL("./load-worker.ts", import.meta.url);
const IS_SOURCE = WORKER.pathname.endsWith(".ts");
const MAX_SMALL_BYTES = 256 * 1_024;

/** For the start. A small file does not pay for a thread. */
export function loadFirst(options: LoadOptions): Promise<LoadedConfiguration> {
  const { bytes } = findFile(options);
  const isLarge = bytes && (bytes.length > MAX_SMALL_BYTES || bytes.includes("overridesFile"));
  return isLarge ? loadAside(options) : loadConfiguration(options);
}

export async function loadAside(options: LoadOptions): Promise<LoadedConfiguration> {
  // Node strips types by WebAssembly. If V8 frees such code while a new thread uses it, Node 24 aborts the process.
  if (IS_SOURCE) setFlagsFromString("--no-wasm-code-gc");
  const { port1, port2: port } = new MessageChannel();
  const worker = new Worker(WORKER, {
    workerData: { options: { ...options, environment: { ...options.environment } }, port },
    transferList: [port],
    execArgv: IS_SOURCE ? ["--conditions=@tidegate/source"] : [],
    // The default lets it grow to 128 MB.
    resourceLimits: { maxYoungGenerationSizeMb: 8 },
  });
  try {
    await once(worker, "exit");
    return (await inSlices(receivePieces(port1), systemTimers)) as LoadedConfiguration;
  } finally {
    port1.close();
  }
}
