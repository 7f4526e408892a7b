// The gRPC port: the rate limiter, the services of other frontends, health and reflection.

import { statusOf } from "../../net/http2/error-status.ts";
import { startHttp2Server } from "../../net/http2/http2-server.ts";
import type { PortSettings } from "../../net/listen-error.ts";
import { loadProto } from "../../net/protobuf/encoders.ts";
import type { FrontendContext, OpenFrontend } from "../frontend.ts";
import { createHealthService } from "./health.ts";
import { createRateLimiterService } from "./rate-limiter-service.ts";
import { createReflectionMethods } from "./reflection.ts";

/**
 * Longer than for HTTP, because a close refuses the calls that cross it, and some gateways do not retry them. Still
 * short enough for a new node to get its share of the load within minutes.
 */
const MAX_CONNECTION_AGE_MS = 300_000;

/** @throws ListenError if the port is not available. */
export function startGrpcServer(
  context: FrontendContext,
  port: PortSettings,
): Promise<OpenFrontend> {
  const { access, readiness, unexpected } = context;
  const offered = [createRateLimiterService(context), ...context.grpcServices];
  const health = createHealthService(offered.map(({ name }) => name));
  readiness.watch(health.set);

  const services = [...offered, health];
  const protoFiles = [...new Set(services.map(({ protoFile }) => protoFile))];
  for (const protoFile of protoFiles) loadProto(protoFile);

  const methods = new Map(createReflectionMethods(unexpected, protoFiles));
  for (const service of services) {
    for (const [name, method] of Object.entries(service.methods))
      methods.set(`/${service.name}/${name}`, method);
  }

  return startHttp2Server(
    {
      ...context,
      access: {
        needsNoToken: (socket) => access.needsNoToken(socket),
        maxAgeMs: MAX_CONNECTION_AGE_MS,
      },
      methods,
      authenticate({ socket, headers }) {
        try {
          access.identify(socket, headers);
          return undefined;
        } catch (error) {
          return statusOf(error, unexpected);
        }
      },
    },
    port,
  );
}
