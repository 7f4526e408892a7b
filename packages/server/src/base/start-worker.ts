import { getCompileCacheDir } from "node:module";
import { setFlagsFromString } from "node:v8";
import { Worker, type WorkerOptions } from "node:worker_threads";

/** Starts a thread with a module of this package, from the sources or from the build. */
export function startWorker(
  module: URL,
  options: Pick<WorkerOptions, "workerData" | "transferList"> = {},
): Worker {
  const isSource = module.pathname.endsWith(".ts");
  // Node strips types by WebAssembly. If V8 frees such code while a new thread uses it, Node may abort the process.
  if (isSource) setFlagsFromString("--no-wasm-code-gc");
  return new Worker(module, {
    ...options,
    // A thread does not inherit the compile cache.
    // biome-ignore lint/style/noProcessEnv: passes the environment on, as Node does by default.
    env: { NODE_COMPILE_CACHE: getCompileCacheDir() ?? "", ...process.env },
    execArgv: isSource ? ["--conditions=@tidegate/source"] : [],
    // The default lets it grow to 128 MB.
    resourceLimits: { maxYoungGenerationSizeMb: 8 },
  });
}
