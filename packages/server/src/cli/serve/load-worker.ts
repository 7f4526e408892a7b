// The worker thread of load-aside.ts: loads the configuration once, sends it, and ends.

import { type MessagePort, workerData } from "node:worker_threads";
import { sendPieces } from "../../base/pieces.ts";
import type { LoadOptions } from "../../config/find-file.ts";
import { loadConfiguration } from "../../configuration.ts";

const { options, port } = workerData as { options: LoadOptions; port: MessagePort };
sendPieces(port, await loadConfiguration(options));
