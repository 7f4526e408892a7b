// The gRPC port: the rate limiter, health and reflection.

import type { Secure } from "../access/certificates.ts";
import { limitConnections } from "../connection-limits.ts";
import { listenError } from "../listen-error.ts";
import { startRpcServer } from "../rpc/rpc-server.ts";
import { createHealthService } from "./health.ts";
import {
  createRateLimiterMethods,
  type RateLimiterServiceOptions,
} from "./rate-limiter-service.ts";
import { createReflectionMethods } from "./reflection.ts";

export interface GrpcServer {
  readonly port: number;
  /** Sets the status that gRPC health reports. */
  setServing(serving: boolean): void;
  /** Accepts no new calls, and cancels those in flight after `graceMs`. Resolves when all have ended. */
  drain(graceMs: number): Promise<void>;
}

/**
 * Starts the server.
 * @throws TidegateError INVALID_OPTION, field "grpcPort", if the port is not available.
 */
export async function startGrpcServer(
  options: RateLimiterServiceOptions & {
    readonly host: string;
    readonly port: number;
    readonly secure?: Secure | undefined;
  },
): Promise<GrpcServer> {
  const { host, port, secure, timers, telemetry, unexpected } = options;
  const health = createHealthService();
  const methods = new Map([
    ...createRateLimiterMethods(options),
    ...health.methods,
    ...createReflectionMethods(unexpected),
  ]);
  try {
    const server = await startRpcServer({
      ...{ host, port, secure, methods, timers, unexpected },
      limitConnections: (listener) => limitConnections(listener, telemetry.refused),
    });
    return { ...server, setServing: health.set };
  } catch (error) {
    throw listenError("grpcPort", host, port, error);
  }
}
