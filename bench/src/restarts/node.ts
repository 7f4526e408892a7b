// A service process that is stopped and started again on one HTTP port, with its peak memory and its slowest start.

import { readFileSync, rmSync } from "node:fs";
import { restartTidegate, type TidegateProcess } from "tidegate-test-support/tidegate-process";
import { encodeHeaders, Http2Connection } from "../grpc/http2-connection.ts";
import { framed } from "../grpc/messages.ts";

export interface NodeOptions {
  readonly name: string;
  readonly httpPort: number;
  readonly directory: string;
  /** The configuration, without `data`. */
  readonly yaml: string;
}

const HEADERS = encodeHeaders("/tidegate.v1.RateLimiter/CheckLimits");
const SAMPLE_EVERY_MS = 100;

export class Node {
  readonly name: string;
  isReady = false;
  peakBytes = 0;
  longestStartMs = 0;
  readonly #options: NodeOptions;
  readonly #calls = new Set<Promise<unknown>>();
  #process: TidegateProcess | undefined;
  #connection: Http2Connection | undefined;
  #sampler: NodeJS.Timeout | undefined;

  constructor(options: NodeOptions) {
    this.name = options.name;
    this.#options = options;
  }

  async start(): Promise<void> {
    const { directory, yaml, httpPort } = this.#options;
    const service = await restartTidegate(`data: { directory: ${directory} }\n${yaml}`, httpPort);
    this.#process = service;
    this.longestStartMs = Math.max(this.longestStartMs, service.readyMs);
    this.#sampler = setInterval(() => {
      this.peakBytes = Math.max(this.peakBytes, peakBytesOf(service.pid));
    }, SAMPLE_EVERY_MS);
    this.#connection = await Http2Connection.open(service.grpcPort);
    this.isReady = true;
  }

  /** Calls CheckLimits. */
  ask(message: Buffer): Promise<Buffer> {
    const call = this.#connection!.ask(HEADERS, framed(message));
    this.#calls.add(call);
    return call.finally(() => this.#calls.delete(call));
  }

  /** Lets the calls in flight finish, as a load balancer does, and then sends SIGTERM. */
  async drain(): Promise<void> {
    this.isReady = false;
    await Promise.allSettled(this.#calls);
    await this.#process!.drain();
    clearInterval(this.#sampler);
  }

  async kill(): Promise<void> {
    this.isReady = false;
    await this.#process?.stop();
    clearInterval(this.#sampler);
  }

  deleteFiles(): void {
    rmSync(this.#options.directory, { recursive: true });
  }
}

/** Returns the peak resident memory of a process, on Linux; 0 if it has ended. */
function peakBytesOf(pid: number): number {
  try {
    return 1_024 * Number(/VmHWM:\s*(\d+)/.exec(readFileSync(`/proc/${pid}/status`, "utf8"))![1]);
  } catch {
    return 0;
  }
}
