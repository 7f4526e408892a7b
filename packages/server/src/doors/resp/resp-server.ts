// The port of the Redis protocol (RESP). The service loads this file only if `resp.port` is set.

import { listenError } from "../../net/listen-error.ts";
import { type Listening, startTcpServer, type TcpServer } from "../../net/tcp-server.ts";
import type { HttpOptions } from "../http/routes.ts";
import type { Command } from "./command.ts";
import { CONNECTION_COMMANDS } from "./connection-commands.ts";
import { createLimiterCommands } from "./limiter-commands.ts";
import { RespConnection } from "./resp-connection.ts";
import { createThrottleCommand } from "./throttle-command.ts";

interface RespOptions
  extends Pick<HttpOptions, "limiter" | "access" | "telemetry" | "timers" | "unexpected">,
    Omit<Listening, "access"> {
  readonly host: string;
  readonly port: number;
  readonly throttlePolicy: string | undefined;
}

/**
 * Starts the server.
 * @throws TidegateError INVALID_OPTION, field "respPort", if the port is not available.
 */
export function startRespServer(options: RespOptions): Promise<TcpServer> {
  const { limiter, access, timers, unexpected } = options;
  const commands = new Map(Object.entries(CONNECTION_COMMANDS));
  const deciding = {
    ...createLimiterCommands(limiter),
    "CL.THROTTLE": createThrottleCommand(limiter, options.throttlePolicy),
  };
  for (const [name, command] of Object.entries(deciding))
    commands.set(name, withDuration(name, command, options));
  const context = { commands, access, timers, unexpected, inFlight: 0 };
  return startTcpServer(options, (account) => new RespConnection(account, context)).catch(
    (error: unknown) => {
      throw listenError("respPort", options.host, options.port, error);
    },
  );
}

function withDuration(name: string, command: Command, { telemetry, timers }: RespOptions): Command {
  const observe = telemetry.timer("resp", name);
  return (parts, client) => {
    const startedMs = timers.now();
    const reply = command(parts, client);
    if (typeof reply !== "string") return reply.finally(() => observe(timers.now() - startedMs));
    observe(timers.now() - startedMs);
    return reply;
  };
}
