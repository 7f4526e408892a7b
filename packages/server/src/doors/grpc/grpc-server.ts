// The gRPC port: the rate limiter, the services for Envoy, health and reflection.

import type { Configuration } from "../../configuration.ts";
import { statusOf } from "../../net/http2/error-status.ts";
import { startRpcServer } from "../../net/http2/http2-server.ts";
import { listenError } from "../../net/listen-error.ts";
import type { Listening } from "../../net/tcp-server.ts";
import type { GrpcDoor } from "../grpc-door.ts";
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
  /** Applies a reloaded configuration. */
  update(configuration: Configuration): void;
  /** Accepts no new calls, and cancels those in flight after `graceMs`. Resolves when all have ended. */
  drain(graceMs: number): Promise<void>;
}

/**
 * Starts the server.
 * @throws TidegateError INVALID_OPTION, field "grpcPort", if the port is not available.
 */
export async function startGrpcServer(
  options: RateLimiterServiceOptions &
    Listening & {
      readonly host: string;
      readonly port: number;
      readonly doors?: readonly GrpcDoor[];
    },
): Promise<GrpcServer> {
  const { host, port, access, unexpected, doors = [] } = options;
  const health = createHealthService(doors.map(({ service }) => service));
  const methods = new Map([
    ...createRateLimiterMethods(options),
    ...doors.flatMap((door) => door.methods),
    ...health.methods,
    ...createReflectionMethods(
      unexpected,
      doors.map(({ protoFile }) => protoFile),
    ),
  ]);
  try {
    const server = await startRpcServer({
      ...options,
      methods,
      authenticate({ socket, head }) {
        try {
          access.identify(socket, head);
          return undefined;
        } catch (error) {
          return statusOf(error, unexpected);
        }
      },
    });
    return {
      ...server,
      setServing: health.set,
      update(configuration) {
        for (const door of doors) door.update(configuration);
      },
      async drain(graceMs) {
        await Promise.all([server.drain(graceMs), ...doors.map((door) => door.drain?.())]);
      },
    };
  } catch (error) {
    throw listenError("grpcPort", host, port, error);
  }
}
