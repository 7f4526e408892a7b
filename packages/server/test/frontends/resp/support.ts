// A service with the Redis protocol (RESP), and two clients for it: a plain socket for tests of the bytes, and ioredis
// for tests of the commands.

import { connect } from "node:net";
import { text } from "node:stream/consumers";
import { Redis, type RedisOptions } from "ioredis";
import type { Scope } from "tidegate-test-support/suite-scope";
import type { Configuration } from "../../../src/configuration.ts";
import { bulk } from "../../../src/frontends/resp/replies.ts";
import type { ServicePorts } from "../../../src/service.ts";
import { startTestService } from "../../service-support.ts";

/** Encodes commands whose parts are separated by spaces. */
export function encode(...commands: string[]): string {
  return commands
    .map((line) => line.split(" "))
    .map((parts) => `*${parts.length}\r\n${parts.map(bulk).join("")}`)
    .join("");
}

/** Starts a service whose Redis protocol listens on a free port. */
export async function startResp(
  context: Scope,
  settings: Partial<Configuration> = {},
  ports: ServicePorts = {},
) {
  const started = await startTestService(
    context,
    { ...settings, resp: { port: 0, ...settings.resp } },
    ports,
  );
  const address = started.service.addresses.resp!;

  return {
    ...started,
    address,
    /** Sends bytes on a new connection. Resolves with all replies when the service closes it. */
    exchange(input: string): Promise<string> {
      const socket = connect(address);
      socket.write(input);
      return text(socket);
    },
    /**
     * Connects ioredis. The returned function sends a command, and resolves to its reply, such as "1,100,99" for a
     * list, or to ERROR,"message".
     * In a command, "" stands for an empty argument.
     */
    open(options: Pick<RedisOptions, "password"> = {}) {
      // Without retries, the client ends when the service stops.
      const redis = new Redis({ ...address, ...options, retryStrategy: () => null });
      return (line: string) => {
        const [name, ...args] = line.split(" ").map((part) => (part === '""' ? "" : part));
        return redis
          .call(name!, ...args)
          .then(String, (error: Error) => `ERROR,"${error.message}"`);
      };
    },
  };
}
