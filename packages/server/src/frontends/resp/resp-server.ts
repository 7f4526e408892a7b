// The port of the Redis protocol (RESP). The service loads this file only if `resp.port` is set.

import type { PortSettings } from "../../net/listen-error.ts";
import { startTcpServer } from "../../net/tcp-server.ts";
import type { FrontendContext, OpenFrontend } from "../frontend.ts";
import type { RespCommand } from "./command.ts";
import { CONNECTION_COMMANDS } from "./connection-commands.ts";
import { createLimiterCommands } from "./limiter-commands.ts";
import { RespConnection } from "./resp-connection.ts";
import { createThrottleCommand } from "./throttle-command.ts";

/** @throws ListenError if the port is not available. */
export function startRespServer(
  context: FrontendContext,
  port: PortSettings,
  throttlePolicy: string | undefined,
): Promise<OpenFrontend> {
  const { access, timers, unexpected } = context;
  const commands = new Map(Object.entries(CONNECTION_COMMANDS));
  const timedCommands = {
    ...createLimiterCommands(context),
    "CL.THROTTLE": createThrottleCommand(context, throttlePolicy),
  };
  for (const [name, command] of Object.entries(timedCommands))
    commands.set(name, withDuration(name, command, context));

  const shared = { commands, access, timers, unexpected, inFlight: 0 };
  return startTcpServer(context, port, (connection) => new RespConnection(connection, shared));
}

function withDuration(
  name: string,
  command: RespCommand,
  { metrics, timers }: FrontendContext,
): RespCommand {
  const observe = metrics.timer("resp", name);
  return (argv, client) => {
    const startedMs = timers.now();
    const reply = command(argv, client);
    if (typeof reply !== "string") return reply.finally(() => observe(timers.now() - startedMs));
    observe(timers.now() - startedMs);
    return reply;
  };
}
